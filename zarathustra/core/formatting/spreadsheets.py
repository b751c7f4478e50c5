"""The one rule against formula injection, for every CSV file that we write, and its inverse for those that we read."""

import re
from typing import Final

_CONTROLS: Final = "\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff"
_SIGNS: Final = "=+\\-@\uff1d\uff0b\uff0d\uff20"  # also at full width, which a Japanese spreadsheet runs too
_CELL_START: Final = "(^|[;\t\r\n])"  # in many locales, a spreadsheet also starts a new cell at a semicolon
_FORMULA_START: Final = f'[ "\u00a0\u3000]*[{_SIGNS}]'

# These patterns also work in RE2, so that Arrow can find the few cells of a large column that need a change.
MAY_CHANGE: Final = f"[{_CONTROLS}]|{_CELL_START}{_FORMULA_START}"
# A signed amount is a number, and signs alone are text, such as Moodle's "-" for an empty grade.
HARMLESS: Final = "(?i)^ *([-+][0-9.,' $€£]*(e[-+]?[0-9]+)?%?|[-+]inf|[-+/]+)$"
ESCAPED: Final = f"{_CELL_START}'({_FORMULA_START})"

_CONTROL: Final = re.compile(f"[{_CONTROLS}]")
_HARMLESS: Final = re.compile(HARMLESS)
_FORMULA: Final = re.compile(f"{_CELL_START}(?={_FORMULA_START})")
_ESCAPED: Final = re.compile(ESCAPED)


def escape_cell(text: str) -> str:
    """Remove control characters, and put an apostrophe before anything that a spreadsheet would run as a formula."""
    visible = _CONTROL.sub("", text)
    return visible if _HARMLESS.match(visible) else _FORMULA.sub(r"\1'", visible)


def unescape_cell(text: str) -> str:
    """Remove the apostrophes that `escape_cell` adds."""
    return _ESCAPED.sub(r"\1\2", text) if "'" in text else text
