"""Generates rows that a table's schema allows and its training rows lack, to check a conversion on them."""

from collections.abc import Sequence
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import Feature

MIXED_ROWS: Final = 2048
SINGLE_ROWS: Final = 1024  # in which one column is changed, for all columns together
DRAWS: Final = 64  # of each kind of value
SPECIAL_DAYS: Final = (-36_466, -36_465, -10_958, -10_957, -1, 0, 59, 36_583, 36_584)  # in 1900, 1970, 2000 and 2100
SPECIAL_SECONDS: Final = (0, 1, 43_199, 43_200, 86_399)


def generate_rows(columns: Columns, constants: Sequence[float] = ()) -> list[Array]:
    """Return groups of encoded rows with new numbers, earlier and later dates, rare categories and missing values.

    The first group mixes new values in all columns, and the second has gaps anywhere. Each of the others changes one
    column only, so code that fails on some values can still be checked on the rest. `constants` are numbers to try.
    """
    random, width = np.random.default_rng(0), columns.x.size
    real = columns.rows[random.integers(len(columns.rows), size=MIXED_ROWS)].astype(np.float32)
    mixed, singles, count = real.copy(), [], max(SINGLE_ROWS // width, 8)
    used = {*columns.indices, *map(columns.dates.get, columns.indices)}
    for index in filter(used.__contains__, range(width)):
        values = _list_values(columns, index, constants, random)
        is_changed = random.random(MIXED_ROWS) < 0.7
        mixed[is_changed, index] = np.resize(random.permutation(values), is_changed.sum())
        for cells in (np.sort(random.choice(values, count)), np.full(2, np.nan)):
            singles.append(random.choice(real, len(cells)))
            singles[-1][:, index] = cells
    gaps = np.where(random.random((4 * DRAWS, width)) < 0.3, np.float32(np.nan), mixed[: 4 * DRAWS])
    return [repair_dates(rows, columns) for rows in (mixed, gaps, *singles)]


def _list_values(columns: Columns, index: int, constants: Sequence[float], random: np.random.Generator) -> Array:
    if labels := columns.get_labels(Feature(columns.x, index)):
        return np.arange(len(labels))
    if index in columns.dates.values():
        return np.concatenate(
            [SPECIAL_SECONDS * 4, np.arange(0, 86_400, 1800), random.integers(86_400, size=4 * DRAWS)]
        )
    known = columns.rows[np.isfinite(columns.rows[:, index]), index].astype(np.float64)
    known = known if len(known) else np.zeros(1)
    low, high = known.min(), known.max()
    if index in columns.dates:
        far = random.uniform(low - 30 * 365, high + 30 * 365, 4 * DRAWS)
        return np.concatenate([SPECIAL_DAYS, low - np.arange(DRAWS), high + np.arange(2 * 366), far])
    span = high - low or 1
    new = np.append(random.uniform(low - span, high + 2 * span, 4 * DRAWS), random.choice(known, DRAWS // 4) * 10)
    new = np.append(new.round(), new[: DRAWS // 4]) if not (known % 1).any() else new
    edges = np.concatenate([[0.0], constants, *columns.probes[index]])
    edges = edges[(edges == 0) | ((np.abs(edges) > 1e-4) & (np.abs(edges) < max(1e6, 10 * high)))]
    chosen = random.permutation(np.unique(edges))[: 4 * DRAWS]
    return np.concatenate([new, random.choice(known, DRAWS), chosen, np.tile([0, 0, 1, -1], 8)])


def repair_dates(rows: Array, columns: Columns) -> Array:
    """Make the dates in generated rows valid, in place: whole days of the years 1 to 9999, and whole seconds."""
    for day, second in columns.dates.items():
        rows[:, day] = np.floor(rows[:, day]).clip(-730_119, 2_921_939)
        if second is not None:
            rows[:, second] = np.floor(np.nan_to_num(rows[:, second])).clip(0, 86_399) + 0 * rows[:, day]  # NaN alike
    return rows


def is_covered(rows: Array, columns: Columns, uncovered: Sequence[Value] = ()) -> Array:
    """Return which rows meet none of these conditions, and none of `columns.uncovered`."""
    runner = Runner({columns.x.node.input_id: rows})
    flags = [runner.run(condition)[:, 0] == 0 for condition in (*columns.uncovered, *uncovered)]
    return np.asarray(np.all([np.ones(len(rows), bool), *flags], axis=0))
