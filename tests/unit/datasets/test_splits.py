"""Tests for splitting rows into training, validation and hidden test sets."""

import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.datasets.splits import (
    count_hidden_rows,
    list_folds,
    split_at_random,
    split_by_group,
    split_by_time,
)

ROWS = np.arange(3_000)
KEYS = np.random.default_rng(0).integers(400, size=len(ROWS))


@pytest.mark.parametrize("rows, share, hidden", [(4_000, 0.3, 1_200), (1_000, 0.1, 500), (10**6, 0.3, 15_000)])
def test_hidden_row_count_stays_within_the_limits(rows: int, share: float, hidden: int) -> None:
    assert count_hidden_rows(rows, share, most=15_000) == hidden


@pytest.mark.parametrize(
    "rows, share, why",
    [(600, 0.9, "at least 700"), (900, 0.3, r"--holdout\) to 0.56"), (2_000, 0.95, "leaves 100 rows")],
)
def test_split_with_too_few_rows_on_one_side_is_rejected(rows: int, share: float, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        count_hidden_rows(rows, share, most=15_000)


def test_random_split_stratifies_and_shuffles_sorted_classes() -> None:
    classes = np.repeat([0, 1, 2, 3], [2_700, 297, 2, 1])
    split = split_at_random(ROWS, classes, 900)
    assert sorted([*split.public, *split.hidden]) == ROWS.tolist()
    assert np.bincount(classes[split.hidden], minlength=4).tolist() == [811, 89, 0, 0]
    assert all(classes[part].any() for rows in (split.public, split.hidden) for part in np.array_split(rows, 10))


def test_group_split_keeps_groups_contiguous_and_a_huge_group_public() -> None:
    groups = np.where(ROWS < 600, -1, KEYS)
    split = split_by_group(ROWS, groups, 900)
    assert not set(groups[split.public]) & set(groups[split.hidden])
    assert 880 < len(split.hidden) <= 900
    assert -1 in groups[split.public]
    for rows in (split.public, split.hidden):
        assert np.count_nonzero(np.diff(groups[rows])) + 1 == len(set(groups[rows]))
    with pytest.raises(Invalid, match="at least 32 groups"):
        split_by_group(ROWS, KEYS % 60, 900)


def test_time_split_keeps_ties_on_one_side() -> None:
    times = KEYS % 7
    split = split_by_time(ROWS, times, 900, most=15_000)
    assert set(times[split.hidden]) == {5, 6}
    assert (np.diff(times[np.append(split.public, split.hidden)]) >= 0).all()
    assert times[split.public].max() == 4
    with pytest.raises(Invalid, match="same time must stay together"):
        split_by_time(ROWS, (ROWS > 2_900).astype(float), 900, most=15_000)


def test_split_keys_never_leak_into_validation_folds() -> None:
    keys = np.sort(KEYS % 23)
    by_group, by_time = (list_folds(len(keys), keys, is_by_time=is_by_time) for is_by_time in (False, True))
    assert sorted(np.concatenate([validation for _, validation in by_group])) == ROWS.tolist()
    assert not any(set(keys[training]) & set(keys[validation]) for training, validation in by_group)
    assert [keys[training].max() < keys[validation].min() for training, validation in by_time] == [True, True]
