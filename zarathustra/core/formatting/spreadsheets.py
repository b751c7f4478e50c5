"""The one rule against formula injection.

Escaping loses control characters and cannot always be undone, so it is only for sheets that people read, such as grades
and leaderboards. Data for programs is never escaped.
"""

import re
from typing import Final

_CODES: Final = "\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f"  # they command a terminal, or end a file
_INVISIBLE: Final = "\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff"  # some scripts need them
_CONTROLS: Final = _CODES + _INVISIBLE
_SIGNS: Final = "=+\\-@\uff1d\uff0b\uff0d\uff20"  # also at full width, which a Japanese spreadsheet runs too
_CELL_START: Final = "(^|[;\t\r\n])"  # in many locales, a spreadsheet also starts a new cell at a semicolon
_SPACES: Final = ' "\u00a0\u3000'
_FORMULA_START: Final = f"[{_SPACES}]*[{_SIGNS}]"

# These patterns also work in RE2, so that Arrow can find the few cells of a large column that need a change.
MAY_CHANGE: Final = f"[{_CONTROLS}]|{_CELL_START}{_FORMULA_START}"
MAY_BE_UNSAFE: Final = f"[{_CODES}]|{_CELL_START}[{_SPACES}{_INVISIBLE}]*[{_SIGNS}]"
# A signed amount is a number, and signs alone are text, such as Moodle's "-" for an empty grade.
HARMLESS: Final = "(?i)^ *([-+][0-9.,' $€£]*(e[-+]?[0-9]+)?%?|[-+]inf|[-+/]+)$"
ESCAPED: Final = f"{_CELL_START}'({_FORMULA_START})"

_CONTROL: Final = re.compile(f"[{_CONTROLS}]")
_HARMLESS: Final = re.compile(HARMLESS)
_FORMULA: Final = re.compile(f"{_CELL_START}(?={_FORMULA_START})")
_ESCAPED: Final = re.compile(ESCAPED)


def is_unsafe_cell(text: str) -> bool:
    """Return whether a text has a control code, or anything that a spreadsheet would run as a formula."""
    return re.search(MAY_BE_UNSAFE, text) is not None and not _HARMLESS.match(text)


def escape_cell(text: str) -> str:
    """Remove control characters, and put an apostrophe before anything that a spreadsheet would run as a formula."""
    visible = _CONTROL.sub("", text)
    return visible if _HARMLESS.match(visible) else _FORMULA.sub(r"\1'", visible)


def unescape_cell(text: str) -> str:
    """Remove the apostrophes that `escape_cell` adds. A text that was not escaped can lose one of its own."""
    return _ESCAPED.sub(r"\1\2", text) if "'" in text else text
