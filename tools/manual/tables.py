"""Labels the cells of wide tables with their headings, which `manual.css` shows where a phone stacks the cells."""

import re
from itertools import cycle
from typing import Final

MIN_COLUMNS: Final = 3
TABLE: Final = re.compile(r"<table>.*?</table>", re.DOTALL)  # Markdown's tables have no class
HEADING: Final = re.compile(r"<th\b[^>]*>(.*?)</th>", re.DOTALL)
TAG: Final = re.compile(r"<[^>]*>")


def label_cells(page: str) -> str:
    """Return a built page in which each cell of a wide table has its column's heading as `data-label`."""
    return TABLE.sub(lambda table: _label_table(table[0]), page)


def _label_table(table: str) -> str:
    headings = [TAG.sub("", heading).replace('"', "&quot;") for heading in HEADING.findall(table)]
    if len(headings) < MIN_COLUMNS:
        return table
    labels = cycle(headings)
    return re.sub(r"<td\b", lambda _: f'<td data-label="{next(labels)}"', table)
