"""Computes on columns with few possible values, by letting pandas transform each possible value once."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import reduce
from math import prod
from numbers import Real
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.formats.ops.open_ops import MAX_FLOAT32
from zarathustra.sdk.converters.arithmetic import FLUSH_LIMIT, add, clip, sum_trees
from zarathustra.sdk.converters.builder import Array, Value
from zarathustra.sdk.converters.features import Feature, map_values
from zarathustra.sdk.converters.precision import find_last
from zarathustra.sdk.converters.shaping import take
from zarathustra.sdk.converters.splits import make_stump
from zarathustra.sdk.converters.tracing.errors import refuse
from zarathustra.sdk.converters.tracing.symbols import (
    TRACE,
    Choice,
    Number,
    Series,
    cast,
    compute,
    has_exact_source,
    locate,
    note_read,
    run,
    to_number,
)

MAX_COMBINATIONS: Final = 2**18
MAX_ATTEMPTS: Final = 256  # to find the values on which a function does not fail


def build_constant(value: Any) -> Choice:
    values = pd.Series([value] * 3)
    return Choice(_build_key(clip(take(TRACE.get().columns.x, [0]), 0, 0), [0]), values, values.dtype)


def build_choice(x: Value, keys: Iterable[int], dtype: Any) -> Choice:
    """Return a column that holds one of these whole numbers, or NaN."""
    listed = list(keys)
    return Choice(_build_key(x, listed), pd.Series([*listed, listed[0], np.nan]), dtype)


def _build_key(x: Value, keys: Sequence[float] | Array) -> Feature:
    return Feature(x, 0, keys=np.asarray(keys, np.float32))


def tabulate(function: Callable[..., Any], *operands: Choice) -> Choice:
    """Apply an elementwise function of real Series to all values that the columns can have together.

    The values that occur in the sample come first and decide the dtype, and the function must not fail on them. Where
    it fails on another value, such as a NaN that the training rows lack, the result is missing.
    """
    key, tables = _join(operands)

    def apply(entries: Array) -> Series:
        arguments = (cast(table.take(entries), one.dtype) for table, one in zip(tables, operands, strict=True))
        return pd.Series(function(*arguments)).set_axis(entries)

    entries = np.arange(len(key.keys) + 2)
    occurs, has_gap = np.isin(entries, locate(key, run(key.value))), np.any([one.isna() for one in tables], axis=0)
    usual = apply(entries[occurs])
    others = _apply_where_possible(apply, [entries[~occurs & ~has_gap], entries[~occurs & has_gap]])
    values = pd.concat([usual, *others]).reindex(entries)
    return Choice(key, values, usual.dtype, any(one.is_sampled for one in operands))


def _apply_where_possible(apply: Callable[[Array], Series], groups: Iterable[Array]) -> Iterator[Series]:
    waiting = deque(group for group in groups if len(group))
    for _ in range(MAX_ATTEMPTS):
        if not waiting:
            return
        group = waiting.popleft()
        try:
            yield apply(group)
        except Exception:  # noqa: BLE001  the user's function may raise anything
            waiting += np.array_split(group, 2) if len(group) > 1 else ()


def count_combinations(operands: Sequence[Choice]) -> int:
    """Return the size of the table that `tabulate` builds, or 0 if it needs none but the operands' own."""
    if len({_identify_key(one) for one in operands}) == 1:
        return 0
    return prod(one.values.nunique(dropna=False) for one in operands)


def _identify_key(choice: Choice) -> tuple[Value, int, int]:
    return choice.key.source, choice.key.index, id(choice.key.keys)


def _join(operands: Sequence[Choice]) -> tuple[Feature, list[Series]]:
    """Return one key that determines all operands, and each operand's value for each of the key's entries."""
    for one in operands:
        note_read(one)
    if not (count := count_combinations(operands)):
        return operands[0].key, [one.values for one in operands]
    if count > MAX_COMBINATIONS:
        why = f"these columns have {count:,} combinations of values, and at most {MAX_COMBINATIONS:,} can be listed"
        raise refuse(why, "Combine fewer columns, or group their rare values first")
    codes = [pd.factorize(one.values, use_na_sentinel=False)[0] for one in operands]
    firsts = [np.unique(one, return_index=True)[1] for one in codes]
    sizes = list(map(len, firsts))
    terms = [map_values(one.key, codes[at] * prod(sizes[at + 1 :])) for at, one in enumerate(operands)]
    digits = np.unravel_index(np.append(np.arange(count), [0, 0]), sizes)  # the key is never another number or NaN
    tables = [one.values.take(first[digit]) for one, first, digit in zip(operands, firsts, digits, strict=True)]
    return _build_key(reduce(add, terms), np.arange(count)), tables


def single_out(number: Number, wanted: Iterable[Any], *, other: float | None = None) -> Choice:
    """Return a number as a choice between these values, NaN, and one value that stands for all others."""
    given = np.array([one for one in wanted if isinstance(one, Real | np.bool_)], np.float64)
    given = given[(given == 0) | (np.abs(given) >= FLUSH_LIMIT)]
    given = given[given == np.round(given)] if number.dtype.kind in "iu" else given
    given = given if len(given) else np.zeros(1)
    keys, first = np.unique(given.clip(-MAX_FLOAT32, MAX_FLOAT32).astype(np.float32) + 0, return_index=True)
    other = 2 * np.abs(given[np.abs(given) < 1e37]).max(initial=0) + 1 if other is None else other
    key = number.feature if not number.feature.steps else to_number(number).feature
    if np.isinf(given).any():
        key = Feature(clip(compute(number)[0]), 0)
    return Choice(Feature(key.source, key.index, keys=keys), pd.Series([*given[first], other, np.nan]), number.dtype)


def list_occurring(choice: Choice) -> Series:
    """Return the distinct values that a column has in all of the project's rows, without NaN."""
    entries = np.unique(locate(choice.key, np.unique(TRACE.get().columns.list_rows(choice.key))))
    return cast(choice.values.take(entries).dropna().drop_duplicates(), choice.dtype)


def single_out_occurring(number: Number) -> Choice:
    """Return a number as a choice between the values that it has in the project's rows."""
    distinct = np.unique(TRACE.get().columns.compute_rows(compute(number)[0]))
    if len(distinct) > MAX_COMBINATIONS:
        raise refuse(f"a number with {len(distinct):,} different values is used as a category", "Use `pd.cut` first")
    return replace(single_out(number, distinct.tolist()), is_sampled=True)


def split(number: Number, edges: Array) -> Choice:
    """Return a number as a choice between each of these edges, a value in each gap beside them, and NaN.

    The edges are moved onto the number's source, as the thresholds of trees are, so that no row changes sides.
    """
    feature, edges = number.feature, np.unique(edges[~np.isnan(edges)]) if not np.isnan(edges).all() else np.zeros(1)
    bounds = edges if has_exact_source(feature) else edges.astype(np.float32).astype(np.float64)
    limits, is_strict = np.repeat(bounds, 2), np.tile([False, True], len(edges))

    def is_beyond(x: Array | float) -> Array:
        y = feature.transform(np.broadcast_to(np.float32(x), len(limits)))
        return np.asarray(np.where(is_strict, y > limits, y >= limits))

    thresholds, columns = find_last(is_beyond, len(limits)), TRACE.get().columns
    if columns.is_input(feature):
        columns.probes[feature.index] += [thresholds, np.nextafter(thresholds, np.float32(np.inf))]
    stumps = [
        replace(make_stump(0, threshold, missing_right=gap), value=[[0], [low], [high]])
        for threshold, gap, low, high in zip(thresholds, *map(is_beyond, (np.nan, -np.inf, np.inf)), strict=True)
    ]
    position = sum_trees(feature.value, [stumps])
    if np.isnan(feature.transform(np.full(1, np.nan, np.float32))).all():
        position = add(position, clip(feature.value, 0, 0))  # NaN stays NaN
    values = np.append(np.nextafter(edges[0], -np.inf), np.column_stack([edges, np.nextafter(edges, np.inf)]))
    key = _build_key(position, np.arange(len(values)))
    return Choice(key, pd.Series([*values, values[0], np.nan]), np.dtype(np.float64))
