"""Decides whether two sets of episodes or of returns differ by more than rounding and chance."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from math import ceil, sqrt
from typing import Final

import numpy as np

from zarathustra.authoring.environments.playing import SUMMARY_SIZE, Record, Records, summarize_observation
from zarathustra.scoring.owner_code.arrays import Array

# Plays these episodes. Its second argument numbers the attempt, which must decide what unseeded generators draw.
Play = Callable[[Iterable[int], int], Records]

STARTS: Final = "first observations"
AVERAGES: Final = "average observations or rewards"
ROUNDING: Final = 1e-5
STANDARD_ERRORS: Final = 5
MIN_NOISY_EPISODES: Final = 8
REPEATED_EPISODES: Final = 12  # with fewer, chance could pass for a difference that repeats
FAR_BELOW: Final = 0.25  # of the recorded return


@dataclass(frozen=True)
class Difference:
    """What differs, such as "rewards", in each of the episodes that do, and their share of all episodes."""

    subjects: Sequence[str]
    share: float

    @property
    def subject(self) -> str:
        return self.subjects[0]


def find_difference(expected: Records, found: Records, play_expected: Play, play_found: Play) -> Difference | None:
    """Compare the first attempts of two ways to play. `found` may have only some of the `expected` episodes.

    Episodes that can be repeated must be equal. Those of an environment with an unseeded generator of its own cannot,
    so only their averages must agree.
    """
    if not (subjects := list_differences(expected, found)):
        return None
    for attempt in range(1, 1 + ceil(REPEATED_EPISODES / len(found))):
        expected_again, found_again = play_expected(expected, attempt), play_found(found, attempt)
        if not (are_equal(expected, expected_again) and are_equal(found, found_again)):
            shifted = find_shifts(expected, found) & find_shifts(expected_again, found_again)
            return Difference([AVERAGES], 1.0) if shifted.any() else None
    return Difference(subjects, len(subjects) / len(found))


def list_differences(expected: Records, found: Records) -> list[str]:
    """Return what differs, for each of the `found` episodes that does."""
    return [subject for number in found if (subject := compare_records(expected[number], found[number]))]


def are_equal(first: Records, second: Records) -> bool:
    return not any(compare_records(first[number], record) for number, record in second.items())


def compare_records(first: Record, second: Record) -> str:
    """Return what differs between two episodes, or "" if they are equal up to rounding."""
    if first.error != second.error:
        return f"errors ({first.error or second.error})"
    if not _are_close(first.observations, second.observations):
        return "observations" if _are_close(first.observations[:1], second.observations[:1]) else STARTS
    if not _are_close(first.rewards, second.rewards):
        return "rewards"
    return "" if len(first.rewards) == len(second.rewards) else "episode lengths"


def _are_close(first: Sequence[Array | float], second: Sequence[Array | float]) -> bool:
    """Compare the steps that both have. Each component has its own scale."""
    if not (steps := min(len(first), len(second))):
        return True
    left, right = (np.nan_to_num(np.array(values[:steps])) for values in (first, second))
    return left.shape == right.shape and bool((abs(left - right) <= ROUNDING * abs(left).max(axis=0)).all())


def find_shifts(expected: Records, found: Records) -> Array:
    """Return for each statistic of an episode whether its mean clearly differs, by a paired t-test."""
    before, after = (np.array([_describe(records[number]) for number in found]) for records in (expected, found))
    if len(found) < MIN_NOISY_EPISODES:
        return np.zeros(before.shape[1], bool)
    gaps = after - before
    standard_errors = gaps.std(axis=0, ddof=1) / sqrt(len(gaps))
    shifts: Array = abs(gaps.mean(axis=0)) > STANDARD_ERRORS * standard_errors + ROUNDING * abs(before).max(axis=0)
    return shifts


def _describe(record: Record) -> Array:
    """Return an episode's return, length, rewards and their squares, and first, mean and mean absolute observation."""
    seen = np.array([np.resize(values, SUMMARY_SIZE) for values in record.observations or [np.zeros(1)]])
    rewards = np.resize(summarize_observation(record.rewards), SUMMARY_SIZE)
    totals = [sum(record.rewards), len(record.rewards)]
    return np.concatenate([totals, rewards, rewards**2, seen[0], seen.mean(0), abs(seen).mean(0)])


def have_different_means(first: Sequence[float], second: Sequence[float]) -> bool:
    """Return whether two samples of returns clearly differ.

    Both get the larger standard deviation, because a small sample can miss the rare episodes that cause most of it.
    """
    standard_error = max(np.std(first), np.std(second)) * sqrt(1 / len(first) + 1 / len(second))
    rounding = 10 * ROUNDING * np.abs(first).max()
    return bool(abs(np.mean(first) - np.mean(second)) > STANDARD_ERRORS * standard_error + rounding)


def is_below(returns: Sequence[float], others: Sequence[float]) -> bool:
    """Return whether the mean of some returns is below that of others, by more than two standard errors."""
    standard_error = sqrt(np.var(returns) / len(returns) + np.var(others) / len(others))
    return bool(np.mean(others) - np.mean(returns) > 2 * standard_error + ROUNDING * np.abs(others).max())


def is_recovered(returns: Sequence[float], recorded: Sequence[float], repaired: Sequence[float]) -> bool:
    """Return whether a repair wins back at least half of what a model has lost since its record."""
    halfway = (np.mean(returns) + np.mean(recorded)) / 2
    return is_below(returns, repaired) and bool(np.mean(repaired) >= halfway)


def is_far_below(returns: Sequence[float], recorded: Sequence[float]) -> bool:
    """Return whether a model does far worse than in nearly all the episodes that its training has recorded."""
    optimistic = np.mean(returns) + 2 * np.std(returns) / sqrt(len(returns))
    usual = np.median(recorded)
    return bool(optimistic < min(np.quantile(recorded, 0.1), usual - FAR_BELOW * abs(usual)))
