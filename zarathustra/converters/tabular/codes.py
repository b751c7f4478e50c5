"""Infers which numbers a model saw for a categorical column that was encoded before `fit`.

`cat.codes` writes -1 for a missing value, other encodings keep NaN or add a code, and categories such as "10" may have
been read as numbers. The model does not record this, but the thresholds of its trees reveal it.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array

PANDAS_MISSING: Final = -1
MIN_NODES: Final = 20  # so many splits rarely all agree by chance
MAX_IDLE_SHARE: Final = 0.1  # of a column's splits; rows from another source explain a few


@dataclass
class Clues:
    """What a model's trees reveal about its training data, by the index of the project's column.

    `cuts` are thresholds, in the unit of the model's input. `saw_gaps` tells whether the column had NaN in training,
    and has no entry if that is unknown. `splits` has the thresholds on a numeric column, and whether NaN goes right.
    """

    cuts: dict[int, list[Array]] = field(default_factory=lambda: defaultdict(list))
    saw_gaps: dict[int, bool] = field(default_factory=dict)
    splits: dict[int, list[tuple[Array, Array]]] = field(default_factory=lambda: defaultdict(list))

    def has_idle_splits(self, index: int, values: Array) -> bool:
        """Return whether many splits send all of a column's values the same way. No tree learns such a split."""
        known = values[~np.isnan(values)]
        if index not in self.splits or not len(known):
            return False
        thresholds, missing_right = map(np.concatenate, zip(*self.splits[index], strict=True))
        is_below, is_above = thresholds < known.min(), thresholds >= known.max()
        is_idle = np.where(missing_right, is_below, is_above) if len(known) < len(values) else is_below | is_above
        return bool(is_idle.mean() > MAX_IDLE_SHARE)

    def note_gaps(self, index: int, saw_gaps: bool) -> None:
        self.saw_gaps[index] = saw_gaps or self.saw_gaps.get(index, False)


def choose_numbers(numbers: Array, cuts: Array) -> Array:
    """Return the numbers that the categories' names denote, or their codes if more of the cuts lie between those."""
    codes = np.arange(len(numbers), dtype=np.float32)
    between_numbers = (numbers.min() <= cuts) & (cuts < numbers.max())
    return codes if ((cuts >= 0) & (cuts < codes[-1])).sum() > between_numbers.sum() else numbers


def find_placeholders(values: Array, cuts: Array) -> list[float]:
    """Return a number for each side on which the model saw something beyond the values of all categories."""
    below = [min(values.min() - 1, np.floor(cuts.min()))] if (cuts < values.min()).any() else []
    return [*below, np.floor(cuts.max()) + 1] if (cuts >= values.max()).any() else below


def infer_gaps(feature: Array, threshold: Array, missing_left: Array, is_left_larger: Array) -> dict[int, bool]:
    """Return whether scikit-learn's trees saw NaN in each feature, as far as their splits tell.

    Each argument has an entry for every split. A tree that saw no NaN sends it to the child that had more rows.
    """
    is_learnt = np.isinf(threshold) | (missing_left.astype(bool) != is_left_larger)
    counts = np.bincount(feature)
    learnt = np.bincount(feature, is_learnt, len(counts)) > 0
    return {index: bool(learnt[index]) for index in np.flatnonzero(learnt | (counts >= MIN_NODES)).tolist()}
