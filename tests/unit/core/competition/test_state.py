"""Tests for a competition's payout, and for telling its checks from its claims."""

from dataclasses import replace

import pytest

from zarathustra.core.competition import NO_COMPETITION, Details, compute_payout


@pytest.mark.parametrize(
    ("gain", "payout"), [(-5, 0), (0, 0), (1, 505), (99, 995), (100, 1_000), (101, 1_000), (2**32 - 1, 1_000)]
)
def test_any_gain_earns_the_guarantee_and_no_gain_earns_more_than_the_prize(gain: int, payout: int) -> None:
    assert compute_payout(gain, prize=1_000, rate=5, guaranteed=500) == payout


def test_checks_are_the_submissions_between_the_baseline_and_the_first_claim() -> None:
    retried = replace(NO_COMPETITION, details=Details(version=2, checks=2))

    assert [index for index in range(5) if retried.is_check(index)] == [1, 2]
    assert not any(map(NO_COMPETITION.is_check, range(5)))
