"""Recognizes the evaluator of a text project, to which operators give no special meaning."""

import re
from typing import Final

TEXT_TEST: Final = "TEXT_TEST"  # the evaluator's global name for its settings; see `authoring.text.runtime`


def has_text_tasks(evaluator: bytes) -> bool:
    return re.search(rb"(?m)^%b = _TextTest\(" % TEXT_TEST.encode(), evaluator) is not None


def find_max_new_tokens(evaluator: bytes) -> int | None:
    """Return the length of a text project's longest completion, or None for any other evaluator."""
    found = re.search(rb"(?m)^%b = _TextTest\(.*\bmax_new_tokens=([0-9]{1,6})," % TEXT_TEST.encode(), evaluator)
    return int(found[1]) if found else None


def find_end_token(evaluator: bytes) -> int | None:
    """Return the token with which a text project's tokenizer ends a text, or None for any other evaluator."""
    found = re.search(rb"(?m)^%b = _TextTest\(.*\bstop_tokens=\[([0-9]{1,6})\b" % TEXT_TEST.encode(), evaluator)
    return int(found[1]) if found else None
