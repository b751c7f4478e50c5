"""Formats the names of columns and classes for a project's default description."""

from collections.abc import Sequence
from typing import Final

from zarathustra.formats.metadata import clean_text

MAX_NAMES: Final = 15
SHOWN_OF_MANY: Final = 8
MAX_NAME_LENGTH: Final = 60


def list_names(names: Sequence[str]) -> str:
    """List names as code, so that Markdown takes them literally."""
    count = len(names) if len(names) <= MAX_NAMES else SHOWN_OF_MANY
    shown = [f"`{clean_text(name).replace('`', '')[:MAX_NAME_LENGTH]}`" for name in names[:count]]
    *first, last = shown if count == len(names) else [*shown, f"{len(names) - count:,} more"]
    return f"{', '.join(first)} and {last}" if first else last
