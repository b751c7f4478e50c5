"""Finds the columns of text that a table's models do not get, although entrants could learn from them."""

import re
from collections.abc import Collection
from typing import Final

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.sentences import join_names
from zarathustra.datasets.tables.table import Table
from zarathustra.formats.metadata import clean_text
from zarathustra.kinds.sentences.recognition import is_free_text

ID_NAME: Final = re.compile(r"(?i:(^|[\W_])(id|uuid|guid|key))$|[a-z]I[dD]$")


def list_unused_texts(table: Table, used: Collection[str]) -> list[str]:
    """Return the text columns that are not `used`, except for constants and row ids."""
    names = []
    for position, (name, values) in enumerate(table.columns.items()):
        if values.dtype == object and name != table.target and clean_text(name) not in used:
            distinct = len(set(values.tolist()) - {None})
            is_id = distinct == len(values) and (position == 0 or ID_NAME.search(name)) and not is_free_text(values)
            names += [name] if distinct > 1 and not is_id else []
    return names


def warn_about_unused_texts(table: Table, names: list[str]) -> list[Finding]:
    """Return a warning that suggests a prediction competition, if any columns are unused."""
    if not names:
        return []
    warning = (
        f"The text in {join_names(names)} is left out, because it has too many distinct values for a category. To let "
        "entrants use all columns, add `predictions=True` (--predictions): they then submit a file of predictions "
        "instead of a model."
    )
    if any(is_free_text(table.columns[name]) for name in names):
        warning += " To learn from one text alone, leave the other inputs out with `drop` (--drop)."
    return [Finding(Rule.UNUSED_INPUT, warning)]
