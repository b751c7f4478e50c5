"""Carries a split over to a corrected version of its table, so that no row that was public gets hidden."""

from typing import Final

import numpy as np

from zarathustra.datasets.splits import Split
from zarathustra.drafting.equal_rows import COMMON, combine_hashes
from zarathustra.drafting.split_column import LEADERBOARD, TEST, TRAIN
from zarathustra.formats.preprocessing import Array

MAX_CHANGE: Final = 0.1  # of the rows, and of each side's size; more is another table, or another `holdout`


def identify_rows(inputs: Array, labels: Array) -> Array:
    """Return a distinct hash for each row from those of its inputs and label. It survives edits of other rows.

    The label counts only among common inputs, so that correcting it usually does not change the hash.
    """
    _, numbers, sizes = np.unique(inputs, return_inverse=True, return_counts=True)
    hashes = combine_hashes([inputs, np.where(sizes[numbers] < COMMON, np.uint64(0), labels)], len(inputs))
    order, occurrences = np.argsort(hashes, kind="stable"), np.zeros(len(hashes), np.uint64)
    occurrences[order] = np.arange(len(hashes)) - np.searchsorted(hashes[order], hashes[order])
    return combine_hashes([hashes, occurrences], len(hashes))


def carry_over_subsets(rows: Array, earlier_rows: Array, earlier_subsets: Array, wanted: Split) -> Array | None:
    """Return each row's earlier side. A new or changed row is for training, because it may have been public.

    The rows are hashes from `identify_rows`. Returns None if many rows differ, or if the sides would not have about the
    sizes of the `wanted` split.
    """
    _, own, earlier = np.intersect1d(rows, earlier_rows, return_indices=True)
    if len(own) < (1 - MAX_CHANGE) * max(len(rows), len(earlier_rows)):
        return None
    subsets = np.full(len(rows), TRAIN)
    subsets[own] = earlier_subsets[earlier]
    sizes = {TEST: len(wanted.hidden), LEADERBOARD: len(wanted.leaderboard)}
    fits = all(abs(np.count_nonzero(subsets == side) - size) <= MAX_CHANGE * size for side, size in sizes.items())
    return subsets if fits else None
