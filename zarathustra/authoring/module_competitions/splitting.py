"""Chooses the owner's test rows that count, checks their groups and their order, and sizes the leaderboard."""

from collections import Counter
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.minimums import Minimums
from zarathustra.datasets.splits import count_max_group_rows, count_max_leaderboard_rows, suggest_class
from zarathustra.drafting.splitting import number_group_names
from zarathustra.formats.preprocessing import Array

LEADERBOARD_SHARE: Final = 0.25
MIN_RUN_ROWS: Final = 4  # on average; labels that hardly repeat form one run each in any order


def choose_test_rows(
    digests: Sequence[bytes], groups: Array | None, public: Mapping[bytes, str], minimums: Minimums
) -> tuple[Array, str]:
    """Return the usable test rows in a secret random order, and a description of the others.

    A row is unusable if its digest is that of a `public` row, which could be memorized, or of another test row, which
    would count twice in a proof. The rows of a group stay together. Raises Invalid if too few are left.
    """
    seen, kept, repeats = dict(public), [], Counter[str]()
    for row, digest in enumerate(digests):
        if digest in seen:
            repeats[seen[digest]] += 1
        else:
            seen[digest] = "other test rows"
            kept.append(row)
    removed = ", ".join(f"{count:,} repeat {origin}" for origin, count in repeats.items())
    if len(kept) < minimums.hidden_rows:
        why = f"the test set needs at least {minimums.hidden_rows} new rows, but has {len(kept):,}"
        why += f" ({removed})" if removed else ""
        raise Invalid(Reason.BAD_DATA, f"{why}: add rows{suggest_class(len(kept), minimums.hidden_rows)}")

    # Entrants cannot compute this seed, and a repeated run writes the same test set.
    random = np.random.default_rng(int.from_bytes(sha256(b"".join(digests)).digest()))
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


def number_groups(training: Array, test: Array) -> tuple[Array, Array]:
    """Replace the groups' names with numbers that both parts share."""
    numbers = number_group_names(np.append(test, training).astype(object))
    in_test, in_training = np.split(numbers, [len(test)])
    return in_training, in_test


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
