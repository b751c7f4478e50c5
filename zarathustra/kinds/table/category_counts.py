"""Counts the categories that reach a model as missing: unseen ones, and those such as "None" that pandas has lost."""

import warnings
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from zarathustra.datasets.sources import is_parquet
from zarathustra.datasets.tables.cells import PANDAS_MISSING
from zarathustra.formats.preprocessing import Columns, Tabular, count_unseen, is_present, list_labels, match_categories


@dataclass(frozen=True)
class CategoryCounts:
    """Counts by column, which add up over the batches of a table.

    `suspects` has the columns in which none of the model's categories occurs that pandas reads as missing. Each comes
    with such a category, and with its number of missing values.
    """

    rows: int
    unseen: Mapping[str, int]
    suspects: Mapping[str, tuple[str, int]]

    def __add__(self, other: "CategoryCounts") -> "CategoryCounts":
        unseen = {name: count + other.unseen[name] for name, count in self.unseen.items()}
        suspects = {
            name: (category, count + other.suspects[name][1])
            for name, (category, count) in self.suspects.items()
            if name in other.suspects
        }
        return CategoryCounts(self.rows + other.rows, unseen, suspects)

    def describe_unseen(self) -> list[str]:
        return [
            f"{name}: {count} of {self.rows} rows have a category that was not seen in training; treated as missing"
            for name, count in self.unseen.items()
            if count
        ]

    def describe_lost(self) -> list[str]:
        return [
            f"{name}: {count} of {self.rows} rows are missing, and none has the category {category!r}, which pandas "
            'reads as missing. Pass the CSV file itself, or read it with keep_default_na=False, na_values=[""]'
            for name, (category, count) in self.suspects.items()
            if count
        ]


def count_categories(table: Tabular, columns: Columns) -> CategoryCounts:
    suspects, unseen = {}, {column.name: 0 for column in table.columns} | count_unseen(table, columns)
    for column in table.columns:
        markers, values = [one for one in list_labels(column) if one in PANDAS_MISSING], columns[column.name]
        if markers and (match_categories(markers, values) < 0).all():
            suspects[column.name] = markers[0], int((~is_present(values)).sum())
    return CategoryCounts(len(columns[table.columns[0].name]), unseen, suspects)


def check_categories(table: Tabular, columns: Columns, source: Any) -> tuple[Mapping[str, int], Sequence[str]]:
    """Count each column's categories that reach the model as missing, and describe them."""
    counts = count_categories(table, columns)
    if not isinstance(source, Path):  # the command line prints its own warnings
        for remark in counts.describe_lost():
            warnings.warn(remark, stacklevel=4)
    elif not is_parquet(source):  # pandas has not read this file
        counts = replace(counts, suspects={})
    lost = Counter({name: count for name, (_, count) in counts.suspects.items()})
    return dict(Counter(counts.unseen) + lost), [*counts.describe_unseen(), *counts.describe_lost()]
