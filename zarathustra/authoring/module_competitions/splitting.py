"""Chooses the owner's test rows that count, checks their groups and their order, and sizes the leaderboard."""

from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.minimums import Minimums
from zarathustra.datasets.splits import count_max_group_rows, count_max_leaderboard_rows, suggest_class
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import RepeatFinder, number_shared_groups
from zarathustra.formats.preprocessing import Array

LEADERBOARD_SHARE: Final = 0.25
MIN_RUN_ROWS: Final = 4  # on average; labels that hardly repeat form one run each in any order


@dataclass(frozen=True)
class Selection:
    """The `positions` of the usable test rows in the owner's data, in a secret random order, and their groups."""

    positions: Array
    groups: Array | None
    findings: Sequence[Finding]


def select_test_rows(repeats: RepeatFinder, options: Options) -> Selection:
    """Choose the test rows that are new so far. Raises Invalid(BAD_DATA) if too few are."""
    shared, groups = None, None
    if repeats.test.groups is not None:
        shared, groups = number_shared_groups(repeats.shared_groups, repeats.test.groups)
    positions, removed = _shuffle_new_rows(repeats, groups, options.minimums)
    groups = None if groups is None else groups[positions]

    findings, total = [], len(repeats.digests)
    if count := repeats.count_repeated_validation_rows():
        message = f"{count:,} validation rows repeat training rows, so they reward memorizing."
        findings.append(Finding(Rule.DUPLICATE_ROWS, message))
    if removed:
        count = total - len(positions)
        message = f"{count:,} of the {total:,} test rows are left out as duplicates: {removed}."
        findings.append(Finding(Rule.DUPLICATE_ROWS, message))
    if options.group:
        findings += Finding.each(Rule.UNSAFE_GROUPS, check_groups(shared, groups, options.group, options.minimums))
    return Selection(positions, groups, findings)


def _shuffle_new_rows(repeats: RepeatFinder, groups: Array | None, minimums: Minimums) -> tuple[Array, str]:
    """Return the usable test rows in a secret random order, and a description of the others.

    A row is unusable if it repeats a public row, which could be memorized, or another test row, which would count
    twice in a proof. The rows of a group stay together. Raises Invalid if too few are left.
    """
    kept, repeated = repeats.find_new_rows()
    removed = ", ".join(f"{count:,} repeat {origin}" for origin, count in repeated.items())
    if len(kept) < minimums.hidden_rows:
        why = f"the test set needs at least {minimums.hidden_rows} new rows, but has {len(kept):,}"
        why += f" ({removed})" if removed else ""
        raise Invalid(Reason.BAD_DATA, f"{why}: add rows{suggest_class(len(kept), minimums.hidden_rows)}")

    # Entrants cannot compute this seed, and a repeated run writes the same test set.
    random = np.random.default_rng(int.from_bytes(sha256(b"".join(repeats.digests)).digest()))
    rows = random.permutation(kept)
    if groups is not None:
        names, numbers = np.unique(groups[rows], return_inverse=True)
        rows = rows[np.argsort(random.permutation(len(names))[numbers], kind="stable")]
    return rows, removed


def is_exactly_sorted(target: Array, *, is_numeric: bool) -> bool:
    """Return whether a target only rises or only falls, or each of its classes fills one run of rows.

    A class can also be a row of several values, as a one-hot label is.
    """
    values = target.reshape(len(target), -1)
    earlier, later = values[:-1], values[1:]
    starts = np.flatnonzero(np.append(True, (earlier != later).any(axis=1)))
    if len(starts) == 1:
        return False
    if values.shape[1] == 1:
        is_monotonic = bool((earlier <= later).all() or (earlier >= later).all())
        if is_monotonic or is_numeric:
            return is_monotonic
    has_long_runs = MIN_RUN_ROWS * len(starts) <= len(values)
    return has_long_runs and len({values[start].tobytes() for start in starts}) == len(starts)


def count_leaderboard_rows(rows: int, groups: Array | None, *, outputs: int, capacity: int, minimums: Minimums) -> int:
    """Return how many of the first test rows go to the leaderboard: whole groups, and none if they would be too few."""
    count = min(int(LEADERBOARD_SHARE * rows), count_max_leaderboard_rows(outputs), capacity)
    if groups is not None:
        count = int(np.argmax(groups == groups[count]))
        if len(set(groups[:count])) < minimums.leaderboard_groups or not has_enough_groups(groups[count:], minimums):
            return 0
    return count if count >= minimums.leaderboard_rows else 0


def has_enough_groups(groups: Array, minimums: Minimums) -> bool:
    _, sizes = np.unique(groups, return_counts=True)
    largest = count_max_group_rows(len(groups), minimums.hidden_groups)
    return bool(len(sizes) >= minimums.hidden_groups and sizes.max() <= largest)


def check_groups(training: Array | None, groups: Array | None, name: str, minimums: Minimums) -> list[str]:
    """Raise Invalid unless the test rows' groups allow a proof, and describe those that the training rows share."""
    if groups is None:
        raise Invalid(Reason.BAD_DATA, f"the test data has no column {name!r} to group by")
    if not has_enough_groups(groups, minimums):
        largest = count_max_group_rows(len(groups), minimums.hidden_groups)
        why = f"the test set needs at least {minimums.hidden_groups} groups of at most {largest:,} rows"
        raise Invalid(Reason.BAD_DATA, f"{why}: add groups, or group by a finer column")
    shared = 0 if training is None else len(np.intersect1d(training, groups))
    finding = (
        f"{shared:,} groups have both training and test rows, so memorizing them can pay. Split your rows by {name!r}. "
        "If the model is for groups that it knows, leave that column out of the training rows."
    )
    return [finding] if shared else []
