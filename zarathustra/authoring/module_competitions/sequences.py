"""Searches arrays for sequences of values by rolling hashes, in linear time and bounded memory."""

from collections.abc import Iterable, Iterator
from math import prod
from typing import Final

import numpy as np

from zarathustra.formats.preprocessing import Array

BASE: Final = 0x9E3779B97F4A7C15  # odd, so it has an inverse modulo 2⁶⁴
INVERSE: Final = pow(BASE, -1, 2**64)
CHUNK_VALUES: Final = 2**20
SPARE_BITS: Final = 5  # so that the filter passes about one unwanted hash in 2⁵
HASHED_CHANNELS: Final = 8  # of each step, which are enough to tell steps apart
MIN_CHANGES: Final = 2  # from one step to the next, in an overlap
MAX_CHANCE: Final = 0.02  # the share of rows that may find a successor by chance
NO_ROW: Final = -1


def find_successors(rows: Array, sample: Array, others: Iterable[Array] | None, axis: int) -> Array:
    """Return for each sampled row the index of the row of `others` that continues it soonest along an axis, or NO_ROW.

    `others` come in parts, and are the rows themselves if they are None.
    A successor's first steps are the row's last ones. Counts, calendars and popular items do so by chance too.
    So an overlap counts only if it is longer than the beginnings that these rows happen to share with the others.
    """
    steps = _hash_steps(rows[sample], axis)
    prefixes = _hash_prefixes(steps)
    suffixes = (prefixes[:, -1:] - prefixes[:, :-1]) * _list_powers(INVERSE, steps.shape[1])[1:]
    parts = [rows] if others is None else others
    chunks = (_hash_prefixes(_hash_steps(chunk, axis))[:, :-1] for part in parts for chunk in _iter_chunks(part))
    (shared, continued), (_, successors) = _search(np.stack([prefixes[:, :-1], suffixes]), chunks)

    changes = np.cumsum(steps != np.hstack([steps[:, :1], steps[:, :-1]]), axis=1)
    own_matches = 1 if others is None else 0
    by_chance = np.where(shared > own_matches, changes[:, :-1], 0).max(axis=1)
    min_changes = max(MIN_CHANGES, np.quantile(by_chance, 1 - MAX_CHANCE) + 1)
    is_overlap = (continued > 0) & (changes[:, -1:] - changes[:, 1:] >= min_changes)
    soonest = successors[np.arange(len(sample)), is_overlap.argmax(axis=1)]
    return np.where(is_overlap.any(axis=1), soonest, NO_ROW)


def find_runs(runs: Array, columns: Iterable[Array]) -> Array:
    """Return which runs of values, one in each row of `runs`, occur along any axis of a row in these columns."""
    length = runs.shape[1]
    chunks = (
        _hash_runs(np.moveaxis(chunk, axis, -1), length)
        for column in columns
        for axis in range(1, column.ndim)
        if column.shape[axis] >= length
        for chunk in _iter_chunks(column)
    )
    counts, _ = _search(_hash_runs(runs, length), chunks)
    return counts[:, 0] > 0


def _search(queries: Array, chunks: Iterable[Array]) -> tuple[Array, Array]:
    """Return how often each hash occurs in consecutive chunks of rows, and one row that has it."""
    table, entries = np.unique(queries.ravel(), return_inverse=True)
    counts, holders = np.zeros(len(table), np.int64), np.full(len(table), NO_ROW)
    bits, first_row = len(table).bit_length() + SPARE_BITS, 0
    may_be_wanted = np.zeros(2**bits, bool)  # a lookup in this filter is much faster than a binary search
    may_be_wanted[table >> (64 - bits)] = True
    for chunk in chunks:
        candidates = np.nonzero(may_be_wanted[chunk >> (64 - bits)])
        nearest = np.searchsorted(table[:-1], chunk[candidates])
        is_match = table[nearest] == chunk[candidates]
        counts += np.bincount(nearest[is_match], minlength=len(table))
        holders[nearest[is_match]] = first_row + candidates[0][is_match]
        first_row += len(chunk)
    return counts[entries].reshape(queries.shape), holders[entries].reshape(queries.shape)


def _iter_chunks(rows: Array) -> Iterator[Array]:
    size = max(1, CHUNK_VALUES // prod(rows.shape[1:]))
    return (rows[start : start + size] for start in range(0, len(rows), size))


def _hash_steps(rows: Array, axis: int) -> Array:
    """Return a hash of each step along an axis, as rows × steps."""
    steps = np.moveaxis(rows, axis, 1).reshape(len(rows), rows.shape[axis], -1)
    channels = np.unique(np.linspace(0, steps.shape[2] - 1, HASHED_CHANNELS).astype(int))
    return _hash_runs(steps[..., channels], len(channels))[..., 0]


def _hash_prefixes(steps: Array) -> Array:
    return np.cumsum(steps * _list_powers(BASE, steps.shape[1]), axis=1)


def _hash_runs(values: Array, length: int) -> Array:
    """Return a hash of every run of this length along the last axis. The values' type does not matter."""
    bits = (values.astype(np.float32) + np.float32(0)).view(np.uint32)  # adding 0 turns −0 into 0
    mixed = (bits.astype(np.uint64) + np.uint64(1)) * np.uint64(BASE)
    mixed ^= mixed >> 32
    count = values.shape[-1] - length + 1
    hashes = np.zeros_like(mixed[..., :count])
    for offset in range(length):
        hashes += mixed[..., offset : offset + count]
        hashes *= np.uint64(INVERSE)
        hashes ^= hashes >> 29
    return hashes


def _list_powers(base: int, count: int) -> Array:
    return np.cumprod(np.array([1] + [base] * (count - 1), np.uint64))
