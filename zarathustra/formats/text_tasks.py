"""Recognizes the test that creation has written for a language model, to which operators give no special meaning.

Before `evaluator/13`, that test was copied into the evaluator with a tokenizer of its own, and named TEXT_TEST.
"""

import re
from typing import Final

LANGUAGE_TEST: Final = "ZARATHUSTRA_TEST"  # the evaluator's global name for its `LanguageTest`
TEXT_TEST: Final = "TEXT_TEST"
_TEST_LINE: Final = rb"(?m)^(?:%b = _TextTest|%b = _LanguageTest)\(" % (TEXT_TEST.encode(), LANGUAGE_TEST.encode())


def has_text_tasks(evaluator: bytes) -> bool:
    return re.search(_TEST_LINE, evaluator) is not None


def find_max_new_tokens(evaluator: bytes) -> int | None:
    """Return the length of a text project's longest completion, or None for any other evaluator."""
    found = re.search(_TEST_LINE + rb".*\bmax_new_tokens=([0-9]{1,6}),", evaluator)
    return int(found[1]) if found else None


def find_end_token(evaluator: bytes) -> int | None:
    """Return the token with which a TEXT_TEST ends a text, or None for any other evaluator."""
    found = re.search(rb"(?m)^%b = _TextTest\(.*\bstop_tokens=\[([0-9]{1,6})\b" % TEXT_TEST.encode(), evaluator)
    return int(found[1]) if found else None
