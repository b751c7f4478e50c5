"""Property tests for the quorum rules, for any stakes and any allowed threshold."""

from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.quorum import BPS, is_approved, is_rejected
from zarathustra.core.types import Bps, Wei

stakes = st.integers(0, 2**96 - 1)
thresholds = st.integers(6_600, 9_000).map(Bps)  # the range that a project may choose from


@given(stakes, stakes, stakes, thresholds)
def test_disjoint_votes_are_never_both_decisive(yes: int, no: int, silent: int, quorum: Bps) -> None:
    total = Wei(yes + no + silent)
    approved = is_approved(signed=Wei(yes), total=total, quorum_bps=quorum)
    rejected = is_rejected(rejected=Wei(no), total=total, quorum_bps=quorum)
    assert not (approved and rejected)


@given(stakes, stakes, thresholds)
def test_vote_is_rejected_exactly_when_the_remaining_stake_cannot_approve(no: int, others: int, quorum: Bps) -> None:
    total = Wei(no + others)
    can_still_approve = is_approved(signed=Wei(others), total=total, quorum_bps=quorum)
    assert is_rejected(rejected=Wei(no), total=total, quorum_bps=quorum) == (no > 0 and not can_still_approve)


@given(stakes, stakes, stakes, thresholds)
def test_more_stake_never_reverses_a_decision(before: int, more: int, rest: int, quorum: Bps) -> None:
    total = Wei(before + more + rest)
    for decide, name in ((is_approved, "signed"), (is_rejected, "rejected")):
        earlier = decide(**{name: Wei(before)}, total=total, quorum_bps=quorum)
        later = decide(**{name: Wei(before + more)}, total=total, quorum_bps=quorum)
        assert later or not earlier


@given(stakes, stakes, thresholds, thresholds)
def test_higher_threshold_makes_approval_harder(yes: int, rest: int, first: Bps, second: Bps) -> None:
    low, high = sorted((first, second))
    total = Wei(yes + rest)
    if is_approved(signed=Wei(yes), total=total, quorum_bps=high):
        assert is_approved(signed=Wei(yes), total=total, quorum_bps=low)


@given(stakes, stakes, thresholds)
def test_integer_quorum_arithmetic_matches_exact_fractions(yes: int, rest: int, quorum: Bps) -> None:
    total = yes + rest
    expected = total > 0 and Fraction(yes, total) > Fraction(quorum, BPS)
    assert is_approved(signed=Wei(yes), total=Wei(total), quorum_bps=quorum) == expected


@given(stakes, thresholds)
def test_full_stake_approves_and_zero_stake_does_not(total: int, quorum: Bps) -> None:
    assert is_approved(signed=Wei(total), total=Wei(total), quorum_bps=quorum) == (total > 0)
    assert not is_approved(signed=Wei(0), total=Wei(total), quorum_bps=quorum)
    assert not is_rejected(rejected=Wei(0), total=Wei(total), quorum_bps=quorum)
