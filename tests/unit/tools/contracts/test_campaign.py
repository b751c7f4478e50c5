"""Tests for the report on an invariant fuzzing campaign: its totals, and the goals that it missed."""

from tools.contracts.campaign import describe, find_missed, sum_counts


def test_counts_are_summed_across_histories() -> None:
    counts = sum_counts("slashed=2;outcome WORSE=1;\nslashed=3;\n")
    assert (counts["slashed"], counts["outcome WORSE"], counts["history"]) == (5, 1, 2)


def test_only_the_goals_that_no_history_reached_are_missed() -> None:
    counts = sum_counts("slashed=1;jailed=0;\npaused=2;\n")
    assert find_missed(counts, ["slashed", "jailed", "paused", "forged"]) == ["jailed", "forged"]


def test_summary_shows_the_percentage_of_calls_that_had_an_effect() -> None:
    text = describe(sum_counts("effect: commit=3;refusal: commit=1;\nidle: claim=4;"))
    assert text.endswith("campaign: 8 calls in 2 histories: 38% effect, 12% refusal, 50% idle")


def test_report_without_actions_lists_its_events() -> None:
    assert describe(sum_counts("paid=2;")).split() == ["1", "history", "2", "paid"]
