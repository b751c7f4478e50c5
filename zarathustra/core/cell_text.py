"""The form in which the text of a table's cell is compared."""

import re
from typing import Final
from unicodedata import normalize

INVISIBLE: Final = re.compile("[\0-\x08\x0e-\x1b\x7f-\x84\x86-\x9f\u00ad\u200b\u200e\u200f\u202a-\u202e\u2060\ufeff]")
FULL_WIDTH: Final = {0xFF01 + offset: 0x21 + offset for offset in range(94)}  # ASCII as Japanese keyboards type it


def clean_text(text: str) -> str:
    """Normalize Unicode and whitespace, and remove invisible characters."""
    if not (text.isascii() and text.isprintable()):
        text = normalize("NFC", INVISIBLE.sub("", text).translate(FULL_WIDTH))
    return " ".join(text.split())
