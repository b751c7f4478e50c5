"""Previews a table: each column's distribution, in its original unit."""

from collections.abc import Iterator
from itertools import islice

import numpy as np

from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.preprocessing import Array, CategoryColumn, NumberColumn, RawColumn, Tabular
from zarathustra.kinds.previews.arrays import MAX_COLUMNS, Arrays
from zarathustra.kinds.previews.columns import profile_categories, profile_numbers, profile_target, unscale
from zarathustra.kinds.previews.schema import Column, Preview
from zarathustra.kinds.table.files import choose_file_name


def preview_table(table: Tabular, arrays: Arrays, *, is_approximate: bool) -> Preview:
    target = profile_target(table.target, arrays[TARGET], is_approximate=is_approximate)
    columns = (target, *islice(profile_table(table, arrays[INPUT], is_approximate=is_approximate), MAX_COLUMNS))
    name = "" if is_approximate else choose_file_name(table)
    count = sum(not isinstance(one, RawColumn) or one.part != "second" for one in table.columns)
    figures = {"Rows": f"{target.rows:,}", "Input columns": f"{count:,}", "Target": target.name}
    return Preview(figures, columns, count + 1 - len(columns), table_name=name)


def profile_table(table: Tabular, inputs: Array, *, is_approximate: bool) -> Iterator[Column]:
    """Yield the input columns of a table, in their original units."""
    start = 0
    for column in table.columns:
        features = inputs[:, start : start + len(column.features)]
        start += len(column.features)
        match column:
            case CategoryColumn():
                labels = (*column.categories, *filter(None, [column.reference]))
                codes = np.where(features.any(axis=1), features.argmax(axis=1), len(column.categories))
                yield profile_categories(column.name, codes, labels)
            case RawColumn(part="second"):  # the preview shows a date without its time
                pass
            case RawColumn() if column.categories:
                yield profile_categories(column.label, features[:, 0], column.categories)
            case RawColumn():
                yield profile_numbers(column.label, features[:, 0], is_date=column.date_order is not None)
            case NumberColumn():
                values = unscale(features[:, 0], column, is_approximate=is_approximate)
                is_date = column.date_order is not None
                yield profile_numbers(column.features[0], values, is_date=is_date, is_imputed=True)
