"""Formats a result as labelled rows, for the Python API's return values."""

import textwrap
from collections.abc import Mapping
from typing import Final

WIDTH: Final = 100


def format_rows(rows: Mapping[str, str]) -> str:
    """Return labels and wrapped texts in two columns. Rows without a text are left out."""
    shown = {label: text for label, text in rows.items() if text}
    indent = max(map(len, shown), default=0) + 2
    wrapper = textwrap.TextWrapper(WIDTH - indent, break_long_words=False, break_on_hyphens=False)
    return "\n".join(
        label.ljust(indent) + ("\n" + " " * indent).join(wrapper.wrap(text)) for label, text in shown.items()
    )
