"""Matches a table's rows to the project's, although they may be shuffled, filtered, repeated, added to or edited.

Both tables are float64 matrices with the same columns.
"""

from collections.abc import Iterable
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array

SEARCHED_ROWS: Final = 64  # each is compared with all of the project's rows
MAX_LEVELS: Final = 64  # distinct values in a column whose frequencies are compared
MIN_DEVIATIONS: Final = 4  # by which a value's count differs from that of a random sample
MIN_COMBINATIONS: Final = 8  # of the unedited columns' values; the counts of fewer can agree by chance


def find_edited_columns(given: Array, own: Array, positions: Array) -> list[int]:
    """Return the columns in which the `given` rows differ from the project's `own`.

    `positions` is a guess at each given row's position among the project's, such as a DataFrame's index.
    """
    given, own, every = _to_bits(given), _to_bits(own), range(own.shape[1])
    keys, own_keys = _hash_rows(given, every), _hash_rows(own, every)
    if _is_sample(keys, own_keys):
        return []
    positions, firsts = np.unique(positions, return_index=True)  # further copies of a row may be augmented
    is_equal, varies = (given[firsts] == own[positions]).all(axis=0), (given[firsts] != given[0]).any(axis=0)
    if is_equal[varies].any() and is_equal[varies].mean() >= 0.5:  # the guess is right
        return list(map(int, np.flatnonzero(~is_equal)))
    if recoded := _find_recoded_columns(given, own):
        return recoded
    unknown = given[np.random.default_rng(0).permutation(np.flatnonzero(~np.isin(keys, own_keys)))[:SEARCHED_ROWS]]
    weights = np.log([len(np.unique(column)) for column in own.T], dtype=np.float32)  # few values agree by chance
    nearest = [((own == row) @ weights).argmax() for row in unknown]
    if not nearest or np.isin(own_keys[nearest], keys).mean() > 0.5:  # an edit replaces rows, but these were added
        return []
    return _list_unmatched(given, own, np.argsort((unknown != own[nearest]).sum(axis=0), kind="stable").tolist())


def _find_recoded_columns(given: Array, own: Array) -> list[int]:
    """Return the columns of few values without which no row is added or repeated.

    An edit of such a column turns rows into copies of others. Real copies would show in the other columns too.
    """
    every, is_whole = range(own.shape[1]), len(given) == len(own)
    if not len(own) / 2 <= len(given) <= len(own):
        return []
    shifts = np.array([_measure_shift(given[:, at], own[:, at]) for at in every])
    kept = np.flatnonzero(shifts <= (0 if is_whole else MIN_DEVIATIONS)).tolist()
    for column in np.argsort(shifts, kind="stable")[len(kept) :].tolist():  # a filter shifts a column too
        if _is_sample(_hash_rows(given, [*kept, column]), _hash_rows(own, [*kept, column])):
            kept.append(column)
    keys, edited = _hash_rows(given, kept), [at for at in every if at not in kept]
    if not _is_sample(keys, _hash_rows(own, kept)):
        return []
    has_many_combinations = len(np.unique(keys)) >= MIN_COMBINATIONS
    has_lost_values = not any(np.isin(own[:, at], given[:, at]).all() for at in edited)
    if not is_whole:
        is_oversampled = _has_every_copy(given, own) and not _has_every_copy(given[:, kept], own[:, kept])
        return edited if has_many_combinations and has_lost_values and not is_oversampled else []
    return edited if has_many_combinations or (has_lost_values and shifts[edited].min() > MIN_DEVIATIONS) else []


def _measure_shift(given: Array, own: Array) -> float:
    """Return the largest difference between a value's count and its expected count, in standard deviations."""
    values, codes = np.unique(np.append(given, own), return_inverse=True)
    if len(values) > MAX_LEVELS:
        return 0
    found, available = (np.bincount(one, minlength=len(values)) for one in np.split(codes, [len(given)]))
    expected = available * len(given) / len(own)
    return float((np.abs(found - expected) / np.sqrt(expected + 1)).max())


def _has_every_copy(given: Array, own: Array) -> bool:
    """Return whether each given row is in the project, but not more often, as after a filter and oversampling."""
    keys, own_keys = (_hash_rows(one, range(own.shape[1])) for one in (given, own))
    return bool(np.isin(keys, own_keys).all()) and _is_sample(own_keys[np.isin(own_keys, keys)], keys)


def _list_unmatched(given: Array, own: Array, order: Iterable[int]) -> list[int]:
    """Join the tables on one more column at a time, and return the columns that would leave a row without a match."""
    keys, own_keys, unmatched = _hash_rows(given, ()), _hash_rows(own, ()), []
    for column in order:
        extended = _mix(keys, given[:, column]), _mix(own_keys, own[:, column])
        if np.isin(*extended).all():
            keys, own_keys = extended
        else:
            unmatched.append(column)
    return sorted(unmatched)


def _is_sample(keys: Array, own_keys: Array) -> bool:
    """Return whether no row occurs more often than in the project. With few values, any combination occurs there."""
    distinct, counts = np.unique(keys, return_counts=True)
    ordered = np.sort(own_keys)
    return bool((counts <= np.searchsorted(ordered, distinct, "right") - np.searchsorted(ordered, distinct)).all())


def _to_bits(table: Array) -> Array:
    """Return integers that are equal wherever the numbers are equal or both missing."""
    return np.where(np.isnan(table), np.nan, table + 0.0).view(np.uint64)


def _hash_rows(bits: Array, columns: Iterable[int]) -> Array:
    keys: Array = np.zeros(len(bits), np.uint64)
    for column in columns:
        keys = _mix(keys, bits[:, column])
    return keys


def _mix(keys: Array, bits: Array) -> Array:
    keys = keys ^ bits
    for _ in range(2):
        keys = (keys ^ (keys >> np.uint64(32))) * np.uint64(0x9E3779B97F4A7C15)
    return keys
