"""Splits rows into a training set, a leaderboard split and a hidden test set: at random, by group, or by time."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import Rows
from zarathustra.datasets.minimums import CLASS_MINIMUMS, PRIZE_MINIMUMS, Minimums
from zarathustra.formats.evaluators.holdout import BLOCKS, MIN_CLASS_ROWS, MIN_ROWS
from zarathustra.formats.preprocessing import Array

MIN_TRAINING_ROWS: Final = PRIZE_MINIMUMS.training_rows
FOLDS: Final = 5
TIME_FOLDS: Final = 2  # earlier folds would be trained on too little history to be representative
ENOUGH_VALIDATION_ROWS: Final = 4_000
LEADERBOARD_SHARE: Final = 0.1  # of all rows
MAX_MOVED_SHARE: Final = 0.25  # of the training rows, from which a table's leaderboard is taken
MAX_LEADERBOARD_ROWS: Final = 5_000
MAX_LEADERBOARD_OUTPUTS: Final = 250_000  # rows × outputs, so that an entrant uploads at most 1 MB of predictions
MAX_RUNS: Final = 4  # per label, on average; labels in so few runs can be guessed from their counts


@dataclass(frozen=True)
class Split:
    """Row indices of the training set (`public`) and the test set (`hidden`).

    `public` is ordered so that its last rows can serve as a validation set. `leaderboard` has the rows of the public
    leaderboard, which are in neither set. If ids were generated, `ids` has the id for each index, or 0. If the
    indices count a folder's files from 1, `files` has their paths.
    """

    public: Rows
    hidden: Rows
    notes: dict[str, str] = field(default_factory=dict)
    leaderboard: Rows = field(default_factory=lambda: np.empty(0, np.int64))
    ids: Rows | None = None
    files: Sequence[str] = ()

    def renumber(self, numbers: Rows) -> "Split":
        """Return the same split with `numbers[row]` in place of each row."""
        return Split(numbers[self.public], numbers[self.hidden], self.notes, numbers[self.leaderboard])


def count_hidden_rows(
    rows: int, share: float, *, most: int, spare: int = MIN_TRAINING_ROWS, min_rows: int = MIN_ROWS
) -> int:
    """Return the number of test rows for the holdout fraction `share`, at most `most`.

    If the fraction gives fewer than `min_rows`, it is increased, but not beyond half of the rows. Raises
    Invalid(BAD_DATA) if the test set would still be too small, or fewer than `spare` rows would remain for training.
    """
    advice = suggest_class(rows - min(spare, CLASS_MINIMUMS.training_rows), min_rows)
    if most < min_rows:
        raise _bad_data_error(f"the rows are too large: only {most:,} fit into a test set, which needs {min_rows}")
    if rows < min_rows + spare:
        raise _bad_data_error(
            f"the data has {rows:,} usable rows, but a hidden test set needs at least {min_rows + spare}{advice}"
        )
    hidden = min(most, max(round(share * rows), min(min_rows, rows // 2)))
    if hidden < min_rows:
        needed = -(-100 * min_rows // rows) / 100
        raise _bad_data_error(
            f"a test set needs {min_rows} of the {rows:,} rows: add rows, or set `holdout` (--holdout) to "
            f"{needed:g}{advice}"
        )
    if rows - hidden < spare:
        raise _bad_data_error(
            f"a `holdout` (--holdout) of {share:g} leaves {rows - hidden:,} rows for training, which needs at least "
            f"{spare}"
        )
    return hidden


def suggest_class(rows: int, min_rows: int) -> str:
    """Return a sentence for the end of an error about too few rows, if a class could hide enough of them."""
    advice = f". A class, with `invited=True` (--invited) and no prize, needs only {MIN_CLASS_ROWS} hidden rows"
    return advice if rows >= MIN_CLASS_ROWS and min_rows > MIN_CLASS_ROWS else ""


def split_at_random(
    rows: Rows, classes: Array | None, count: int, *, seed: int = 0, equal: Rows | None = None, min_rows: int = 0
) -> Split:
    """Split rows at random into a public training set and a hidden test set of `count` rows.

    If `classes` gives each row's class, the split is stratified, and every class keeps rows in the training set.
    Rows with the same number in `equal` stay on one side, and adjacent. If no such groups add up to `count`, the test
    set is slightly smaller, but not below `min_rows`.
    """
    groups = np.arange(len(rows)) if equal is None else equal
    _, firsts, numbers, sizes = np.unique(groups, return_index=True, return_inverse=True, return_counts=True)
    order = np.random.default_rng(seed).permutation(len(sizes))
    labels = np.zeros(len(sizes), np.int64) if classes is None else classes[firsts[order]]
    is_hidden = _choose_stratified(sizes[order], labels, count, min_rows)
    # The first rows of each class are hidden, so both parts must be shuffled again to be uniform.
    shuffle = np.random.default_rng(seed + 1).permutation
    public, hidden = shuffle(order[~is_hidden]), shuffle(order[is_hidden])
    places = np.argsort(np.append(public, hidden))
    ordered, cut = rows[np.argsort(places[numbers], kind="stable")], sizes[public].sum()
    return Split(ordered[:cut], ordered[cut:])


def _choose_stratified(sizes: Rows, labels: Rows, count: int, min_rows: int) -> Array:
    """Return a mask of the first groups of each class, which have about `count` rows and an equal share of each."""
    by_class, class_sizes = np.argsort(labels, kind="stable"), np.bincount(labels, sizes)
    rows_so_far = np.cumsum(sizes[by_class])[np.argsort(by_class)] - (np.cumsum(class_sizes) - class_sizes)[labels]
    shares = rows_so_far / class_sizes[labels]
    ranking = np.argsort(shares, kind="stable")
    first = np.searchsorted(np.cumsum(sizes[ranking]), count, side="right")
    is_chosen = np.zeros(len(sizes), bool)
    is_chosen[ranking[:first]] = True
    missing = count - sizes[is_chosen].sum()
    for group in ranking[first:]:  # smaller groups fill the gap
        if not missing or shares[group] == 1:
            break
        if sizes[group] <= missing:
            is_chosen[group] = True
            missing -= sizes[group]
    if count - missing < min_rows:
        is_chosen[ranking[first]] = True
    return is_chosen


def split_by_group(
    rows: Rows, groups: Array, count: int, *, min_rows: int = MIN_ROWS, min_groups: int = BLOCKS
) -> Split:
    """Split rows into training and test sets so that no group is in both. Each group's rows stay adjacent.

    The test set gets up to `count` rows, or more if it would otherwise be below the minimum size. Scoring cuts the test
    set into BLOCKS consecutive blocks and treats them as independent. So a confidence bound needs BLOCKS groups, the
    default of `min_groups`. A group that is larger than two of that many equal parts stays in the training set.

    Raises Invalid(BAD_DATA) if too few groups qualify.
    """
    _, numbers, sizes = np.unique(groups, return_inverse=True, return_counts=True)
    order = np.random.default_rng(0).permutation(len(sizes))
    largest = count_max_group_rows(count, min_groups)
    eligible = order[sizes[order] <= largest]
    totals = np.cumsum(sizes[eligible])
    chosen = eligible[: max(np.searchsorted(totals, count, side="right"), np.searchsorted(totals, min_rows) + 1)]
    if len(chosen) < min_groups or sizes[chosen].sum() < min_rows:
        raise _bad_data_error(
            f"`group` (--group): the test set needs at least {min_groups} groups of at most {largest:,} rows, and "
            f"{min_rows} rows in all. The data has {len(sizes):,} groups of up to {sizes.max():,} rows, and only "
            f"{len(chosen):,} can be hidden. Raise `holdout` (--holdout), or group by a finer column"
        )
    adjacent = np.argsort(np.argsort(order)[numbers], kind="stable")
    is_hidden = np.isin(numbers[adjacent], chosen)
    notes = {"groups": f"{len(chosen):,} of {len(sizes):,} are hidden"}
    if len(eligible) < len(sizes):
        notes["groups"] += f"; {len(sizes) - len(eligible):,} with more than {largest:,} rows are too large to hide"
    return Split(rows[adjacent[~is_hidden]], rows[adjacent[is_hidden]], notes)


def count_max_group_rows(hidden_rows: int, min_groups: int) -> int:
    """Return the size of the largest group that leaves the jackknife's blocks about independent: two of them."""
    return 2 * hidden_rows // min_groups


def split_by_time(rows: Rows, times: Array, count: int, *, most: int, min_rows: int = MIN_ROWS) -> Split:
    """Split rows by time: the latest rows, about `count` and at most `most`, become the test set, in time order.

    Rows with the same time are never separated. Raises Invalid(BAD_DATA) if that makes such a split impossible.
    """
    order = np.argsort(times, kind="stable")
    counts = len(rows) - np.append(0, _find_boundaries(times[order]))
    allowed = counts[(counts >= min_rows) & (counts <= most) & ((counts < len(rows)) | (counts == count))]
    if not len(allowed):
        raise _bad_data_error(
            f"`time_column` (--time): rows with the same time must stay together, and no cut hides {min_rows} to "
            f"{most:,} of them. The column has {len(counts):,} distinct values: use a finer one"
        )
    cut = len(rows) - allowed[np.abs(allowed - count).argmin()]
    return Split(rows[order[:cut]], rows[order[cut:]])


def set_aside_leaderboard(
    split: Split,
    *,
    outputs: int,
    classes: Array | None = None,
    groups: Array | None = None,
    times: Array | None = None,
    equal: Rows | None = None,
    minimums: Minimums = PRIZE_MINIMUMS,
) -> Split:
    """Move training rows into the split of the public leaderboard, if there are enough. The test set stays the same.

    The rows are whole `groups`, or the latest by `times`, or else a random sample that is stratified by `classes` and
    keeps `equal` rows together. Each of these has one value for each row of `split.public`. `outputs` is the number of
    a model's outputs per row.
    """
    rows = split.public
    share = int(LEADERBOARD_SHARE * (len(rows) + len(split.hidden)))
    max_rows = min(count_max_leaderboard_rows(outputs), len(split.hidden))
    count = min(share, max_rows, int(MAX_MOVED_SHARE * len(rows)))
    if count < minimums.leaderboard_rows:
        return split
    if groups is None and times is None:
        sample = split_at_random(rows, classes, count, equal=equal, min_rows=minimums.leaderboard_rows)
        fits = minimums.leaderboard_rows <= len(sample.hidden) <= max_rows
        return replace(split, public=sample.public, leaderboard=sample.hidden) if fits else split
    if groups is not None:
        is_chosen = _choose_small_groups(groups, count, minimums.leaderboard_groups)
    elif times is not None:
        cuts = np.append(_find_boundaries(times), len(rows))
        is_chosen = np.arange(len(rows)) >= cuts[np.searchsorted(cuts, len(rows) - count)]
    if is_chosen.sum() < minimums.leaderboard_rows:
        return split
    return replace(split, public=rows[~is_chosen], leaderboard=rows[is_chosen])


def count_max_leaderboard_rows(outputs: int) -> int:
    """Return the size of the largest leaderboard for which entrants upload this many values for each row."""
    return min(MAX_LEADERBOARD_ROWS, MAX_LEADERBOARD_OUTPUTS // outputs)


def _choose_small_groups(groups: Array, count: int, min_groups: int) -> Array:
    """Return a mask of up to `count` rows from the first groups that are too small to dominate a score."""
    sizes = np.diff([0, *_find_boundaries(groups), len(groups)])
    is_small = sizes <= count // min_groups
    return np.repeat(is_small & (np.cumsum(sizes * is_small) <= count), sizes)


def list_folds(rows: int, keys: Array | None = None, *, is_by_time: bool = False) -> list[tuple[Rows, Rows]]:
    """Return cross-validation folds as (training, validation) indices, last fold first, until enough rows are covered.

    `keys` are the rows' groups or times; rows with the same key stay in one fold. With `is_by_time`, each fold is
    trained on earlier rows only.
    """
    cuts = np.arange(1, FOLDS) * rows // FOLDS
    if keys is not None and len(boundaries := _find_boundaries(keys)):
        cuts = np.unique([boundaries[np.abs(boundaries - cut).argmin()] for cut in cuts])
    everything, folds = np.arange(rows), []
    for start, stop in reversed(list(pairwise([0, *cuts.tolist(), rows]))):
        training = everything[:start] if is_by_time else np.append(everything[stop:], everything[:start])
        if not len(training) or rows - stop >= ENOUGH_VALIDATION_ROWS:
            break
        folds.append((training, everything[start:stop]))
    return folds[:TIME_FOLDS] if is_by_time else folds


def is_sorted_by_label(labels: Array) -> bool:
    """Return whether each label fills a few long runs of rows, in any order of the labels."""
    runs = 1 + len(_find_boundaries(labels))
    return runs <= min(MAX_RUNS * len(np.unique(labels)), len(labels) / 4)


def _find_boundaries(keys: Array) -> Rows:
    return np.flatnonzero(keys[1:] != keys[:-1]) + 1


def _bad_data_error(why: str) -> Invalid:
    return Invalid(Reason.BAD_DATA, why)
