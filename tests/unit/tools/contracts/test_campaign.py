"""Tests for the report on an invariant fuzzing campaign: its totals, and the goals that it missed."""

import pytest

from tools.contracts.campaign import GOALS, describe, find_missed, sum_counts

EVERYTHING = ";".join(f"{goal}=1" for goal in GOALS) + ";"


def test_counts_are_summed_across_histories() -> None:
    counts = sum_counts("slashed=2;outcome WORSE=1;\nslashed=3;\n")
    assert (counts["slashed"], counts["outcome WORSE"], counts["history"]) == (5, 1, 2)


def test_no_goal_is_reported_when_all_are_reached() -> None:
    assert find_missed(sum_counts(EVERYTHING)) == []


@pytest.mark.parametrize("goal", GOALS)
def test_missed_goal_is_reported_by_name(goal: str) -> None:
    others = ";".join(f"{other}=1" for other in GOALS if other != goal)
    assert find_missed(sum_counts(others)) == [goal]


def test_summary_shows_the_percentage_of_calls_that_had_an_effect() -> None:
    text = describe(sum_counts("effect: commit=3;refusal: commit=1;\nidle: claim=4;"))
    assert text.endswith("campaign: 8 calls in 2 histories: 38% effect, 12% refusal, 50% idle")
