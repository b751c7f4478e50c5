"""Guards the cells of a CSV file against formula injection."""

import re
from typing import Final

# In many locales, a spreadsheet also starts a new cell at a semicolon.
_FORMULA: Final = re.compile(r'(^|[;\t\r\n])(?=[ "]*[=+\-@])')


def escape_cell(text: str) -> str:
    """Put an apostrophe before anything that a spreadsheet would run as a formula."""
    if text == "-":  # Moodle's mark for an empty grade, which must survive an import
        return text
    return _FORMULA.sub(r"\1'", text)
