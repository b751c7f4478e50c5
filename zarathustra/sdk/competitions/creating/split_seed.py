"""Chooses the seed of a random split, so that the owner can repeat the split and entrants learn no label from it.

With a known seed, entrants know which positions of the table are hidden, and an input such as a date tells where a row
stood. That reveals the class of the rows that were hidden to fill a class's quota. If the table is sorted by its label,
as a whole or within groups, it says something about every hidden row.
"""

from hashlib import sha256

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from zarathustra.datasets.splits import is_sorted_by_label
from zarathustra.formats.preprocessing import Array, Columns


def choose_seed(labels: Array, inputs: Columns, *, has_classes: bool) -> int:
    """Return a hash of data that entrants lack, or 0 if the rows' positions reveal nothing. `labels` are numbers.

    As little as possible is hashed, because an edit of that data gives an unrelated split.
    """
    ranks = (_rank(one) for one in inputs.values() if one.ndim == 1)
    positional = (one for one in ranks if _is_ordered(one) or _is_clustered(one))
    if is_sorted_by_label(labels):
        return sum(map(_hash, positional))
    return _hash(labels) if _is_ordered(labels) or (has_classes and next(positional, None) is not None) else 0


def _rank(values: Array) -> Array:
    column = pa.array(values, pa.large_string() if values.dtype == object else None)
    return np.asarray(pc.rank(column, tiebreaker="dense"))


def _is_ordered(values: Array) -> bool:
    """Return whether values mostly rise or mostly fall, by 3.5 standard deviations of a random order."""
    rises, falls = np.count_nonzero(values[1:] > values[:-1]), np.count_nonzero(values[1:] < values[:-1])
    return bool(abs(rises - falls) > 2 * np.sqrt(rises + falls))


def _is_clustered(values: Array) -> bool:
    """Return whether neighbours are equal clearly more often than in a random order."""
    shuffled = np.random.default_rng(0).permutation(values)
    found, expected = (np.sum(one[1:] != one[:-1]) for one in (values, shuffled))
    return bool(found < expected - 4 * np.sqrt(expected))


def _hash(values: Array) -> int:
    with np.errstate(over="ignore"):  # float32 drops the last bits, in which CSV parsers differ
        return int.from_bytes(sha256((values + 0.0).astype("<f4").tobytes()).digest())
