"""Computes on columns with few possible values, by letting pandas transform each possible value once."""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import reduce
from math import prod
from numbers import Real
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import FLUSH_LIMIT, add, affine, clip, sum_trees, to_value, where
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.precision import find_last
from zarathustra.converters.graph.shaping import lookup, take
from zarathustra.converters.tabular.features import FILL, WIDEN, Feature, map_values
from zarathustra.converters.tabular.splits import make_stump
from zarathustra.converters.tracing.accuracy import find_side
from zarathustra.converters.tracing.errors import describe_line, refuse
from zarathustra.converters.tracing.symbols import (
    TRACE,
    Choice,
    Number,
    Series,
    cast,
    compute,
    has_exact_source,
    is_wide,
    list_occurring,
    locate,
    note_read,
    run,
    to_floats,
    to_number,
)
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

MAX_COMBINATIONS: Final = 2**18
MAX_ATTEMPTS: Final = 2048  # to find the values on which a function does not fail
MAX_WHOLE: Final = 2**24  # float32 holds every whole number up to this
MARGIN: Final = 1000  # the whole numbers that `list_ranges` adds on each side, at least
LARGE_NUMBERS: Final = "Use its parts instead, such as `.dt.normalize().isin(dates)` or a `merge` on several columns"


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
    others, untried = apply_where_possible(apply, [entries[~occurs & ~has_gap]], attempts=1)
    if untried:
        others = _apply_to_distinct(apply, tables, entries[~occurs & ~has_gap])
    gaps = _apply_to_distinct(apply, tables, entries[~occurs & has_gap])
    return Choice(key, pd.concat([usual, *others, *gaps]).reindex(entries), usual.dtype)


def _apply_to_distinct(apply: Callable[[Array], Series], tables: Sequence[Series], entries: Array) -> list[Series]:
    """Apply a function that may fail on many entries, once for all entries that have the same values."""
    rows = [repr(row) for row in zip(*(table.take(entries) for table in tables), strict=True)]
    _, firsts, inverse = np.unique(rows, return_index=True, return_inverse=True)
    results, untried = apply_where_possible(apply, [entries[firsts]], MAX_ATTEMPTS)
    if untried:
        raise refuse("this fails on too many values that the training rows lack", "Handle missing and invalid values")
    return [pd.concat(results).reindex(entries[firsts[inverse]]).set_axis(entries)] if results else []


def apply_where_possible(
    apply: Callable[[Array], Any], groups: Iterable[Array], attempts: int
) -> tuple[list[Any], int]:
    """Apply a function to groups of rows, and halve those on which it fails. Also return the number left untried."""
    waiting, results = deque(group for group in groups if len(group)), []
    while waiting and attempts:
        group, attempts = waiting.popleft(), attempts - 1
        try:
            results.append(apply(group))
        except Exception:  # noqa: BLE001  the user's function may raise anything
            waiting += np.array_split(group, 2) if len(group) > 1 else ()
    return results, len(waiting)


def is_constant(choice: Choice) -> bool:
    return len(choice.values) == 3 and len(set(map(repr, choice.values))) == 1


def count_combinations(operands: Sequence[Choice]) -> int:
    """Return the size of the table that `tabulate` builds, or 0 if it needs none but the operands' own."""
    if len({_identify_key(one) for one in operands if not is_constant(one)}) <= 1:
        return 0
    return prod(one.values.nunique(dropna=False) for one in operands)


def _identify_key(choice: Choice) -> tuple[Value, int, int]:
    return choice.key.source, choice.key.index, id(choice.key.keys)


def _join(operands: Sequence[Choice]) -> tuple[Feature, list[Series]]:
    """Return one key that determines all operands, and each operand's value for each of the key's entries."""
    for one in operands:
        note_read(one)
    if not (count := count_combinations(operands)):
        key = min(operands, key=is_constant).key
        first = np.zeros(len(key.keys) + 2, int)
        return key, [one.values.take(first) if is_constant(one) else one.values for one in operands]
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


def find_rows(operands: Sequence[Choice], table: Sequence[Series]) -> Choice:
    """Return the position of the first row of a table that has the columns' values, or -1.

    The columns are matched one after another, so that only the table's own combinations are listed.
    """
    found, prefixes = to_value(np.ones(1), operands[0].key.value), np.ones(len(table[0]), np.int64)
    for operand, column in zip(operands, table, strict=True):
        note_read(operand)
        codes = pd.factorize(np.concatenate([column.astype(object), operand.values.astype(object)]))[0] + 1
        base = codes.max() + 1
        if (prefixes.max() + 1) * base > MAX_WHOLE:
            raise refuse("the table has too many different keys", "Group the rare ones first")
        keys, firsts, inverse = np.unique(
            prefixes * base + codes[: len(column)], return_index=True, return_inverse=True
        )
        combined = add(affine(found, base), map_values(operand.key, codes[len(column) :]))
        found, prefixes = lookup(combined, keys, np.arange(len(keys)) + 1), inverse + 1
    return Choice(_build_key(found, np.arange(len(firsts)) + 1), pd.Series([*firsts, -1, -1]), np.dtype(np.int64))


def require_precision(number: Number, constants: Array) -> None:
    """Raise Invalid if a computed number is compared with one that float32 confuses with its neighbors."""
    is_large = np.isfinite(constants) & (np.abs(constants) > MAX_WHOLE)
    is_raw = TRACE.get().columns.is_input(number.feature)
    if is_wide(number.dtype) and is_large.any() and not (is_raw and compute(number)[1]):
        raise refuse(
            f"a number such as {constants[is_large][0]:.0f} needs more than float32's seven digits", LARGE_NUMBERS
        )


def single_out(number: Number, wanted: Iterable[Any], *, other: float | None = None) -> Choice:
    """Return a number as a choice between these values, NaN, and one value that stands for all others."""
    given = np.array([one for one in wanted if isinstance(one, Real | np.bool_)], np.float64)
    given = given[(given == 0) | (np.abs(given) >= FLUSH_LIMIT)]
    given = given[given == np.round(given)] if number.dtype.kind in "iu" else given
    given = given if len(given) else np.zeros(1)
    require_precision(number, given)
    is_rounded = number.dtype == np.float64 and any(one not in (WIDEN, FILL) for one, _ in number.feature.steps)
    if is_wide(number.dtype) and not is_rounded and compute(number)[1]:  # no float32 number equals float64's 0.1
        given = given.astype(np.float32).astype(np.float64)
    keys, first = np.unique(given.clip(-MAX_FLOAT32, MAX_FLOAT32).astype(np.float32) + 0, return_index=True)
    other = 2 * np.abs(given[np.abs(given) < 1e37]).max(initial=0) + 1 if other is None else other
    key = number.feature if not number.feature.steps else to_number(number).feature
    if np.isinf(given).any():
        key = Feature(clip(compute(number)[0]), 0)
    elif is_rounded and has_exact_source(number.feature):
        misses = find_side(number.feature, number.feature.value, key.value, given[first])  # as 100 · 0.33 misses 33
        key = Feature(where(misses, MAX_FLOAT32, key.value), 0)
    return Choice(Feature(key.source, key.index, keys=keys), pd.Series([*given[first], other, np.nan]), number.dtype)


def list_ranges(columns: Sequence[Number | Choice], combinations: int = MAX_COMBINATIONS) -> list[Choice]:
    """Return columns as choices. The numbers among them share the combinations that the others leave."""
    sizes = [one.values.nunique(dropna=False) for one in columns if isinstance(one, Choice)]
    size = int((combinations / prod(sizes)) ** (1 / max(len(columns) - len(sizes), 1))) - 2
    return [_list_range(one, size) if isinstance(one, Number) else one for one in columns]


def _list_range(number: Number, size: int) -> Choice:
    """Return a whole number as a choice between at most `size` values around those of the project's rows, and warn."""
    values = to_floats(list_occurring(number))
    if not len(values) or (values % 1).any() or np.ptp(values) >= size or np.abs(values).max() > MAX_WHOLE:
        why = "this needs a table of all values of a number, and there are too many"
        raise refuse(why, "Use arithmetic, such as `x // 100` for the first digits, or `pd.cut`")
    low, high = int(values.min()), int(values.max())
    margin = min(max(high - low, MARGIN), (size - high + low) // 2)
    listed = range(low - margin if low < 0 else max(low - margin, -9), high + margin + 1)
    return limit_to(number, listed, f"the whole numbers from {listed[0]} to {listed[-1]}")


def limit_to(number: Number, listed: Iterable[float], description: str) -> Choice:
    """Return a number as a choice in which all other values are missing, and warn the user of that."""
    trace, choice = TRACE.get(), single_out(number, listed, other=np.nan)
    trace.uncovered.append(map_values(choice.key, np.append(np.zeros(len(choice.key.keys)), [1, 0])))
    trace.warnings.append(f"{describe_line()} is converted for {description} only. Any other value counts as missing")
    return choice


def split(number: Number, edges: Array) -> Choice:
    """Return a number as a choice between each of these edges, a value in each gap beside them, and NaN.

    The edges are moved onto the number's source, as the thresholds of trees are, so that no row changes sides.
    """
    feature, edges = number.feature, np.unique(edges[~np.isnan(edges)]) if not np.isnan(edges).all() else np.zeros(1)
    if number.dtype.kind in "iu" and not has_exact_source(feature):
        require_precision(number, edges)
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
