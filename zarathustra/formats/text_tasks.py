"""Recognizes the evaluator of a text project, to which operators give no special meaning."""

import re
from typing import Final

TEXT_TEST: Final = "TEXT_TEST"  # the evaluator's global name for its settings; see `sdk.text.runtime`


def has_text_tasks(evaluator: bytes) -> bool:
    return re.search(rb"(?m)^%b = _TextTest\(" % TEXT_TEST.encode(), evaluator) is not None
