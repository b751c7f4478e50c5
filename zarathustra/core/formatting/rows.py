"""Formats labelled values as two columns of plain text."""

from collections.abc import Mapping
from textwrap import TextWrapper
from typing import Final

WIDTH: Final = 80
ASCII_SYMBOLS: Final = str.maketrans(
    {"→": "->", "×": "x", "±": "+-", "−": "-", "–": "-", "…": "...", "·": "*", "²": "^2", "≥": ">=", "≤": "<="}
)


def to_plain_text(text: str) -> str:
    """Spell our symbols in ASCII, for a `repr`. On Windows, `print` fails if a pipe's code page lacks one."""
    return text.translate(ASCII_SYMBOLS)


def format_rows(rows: Mapping[str, str]) -> str:
    """Return one row per label, with long values wrapped to the width of a terminal."""
    indent = " " * (max(map(len, rows), default=0) + 2)
    wrapper = TextWrapper(WIDTH, initial_indent=indent, subsequent_indent=indent, break_long_words=False)
    values = ("\n".join(map(wrapper.fill, to_plain_text(text).split("\n"))).strip() for text in rows.values())
    return "\n".join(f"{label:<{len(indent)}}{value}".rstrip() for label, value in zip(rows, values, strict=True))
