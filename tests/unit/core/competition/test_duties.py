"""Tests for the steps that are due in a competition, for each role."""

from dataclasses import replace

import pytest

from zarathustra.core.competition import NO_COMPETITION, Claim, ClaimStatus, Details, Phase
from zarathustra.core.competition.duties import CompetitionState, Role, Step, list_duties
from zarathustra.core.types import ZERO32

AUTHOR, RELAYER, RIVAL = (bytes([number]) * 20 for number in (1, 2, 3))
RELAYED = Claim(AUTHOR, 5, ZERO32, 100, 10, ClaimStatus.STANDING, RELAYER)
COMPETITION = replace(
    NO_COMPETITION, release_from=20, claims_until=40, turn_until=50, best=1, details=Details(2, release_until=30)
)


def list_due(phase, role, account=AUTHOR, claims=(RELAYED,), **facts):
    state = CompetitionState(replace(COMPETITION, phase=phase), dict(enumerate(claims, 1)), **facts)
    return [(duty.step, duty.number) for duty in list_duties(state, role, account) if duty.is_due]


def test_only_a_claim_that_the_entrant_paid_for_ends_its_duty_to_claim():
    assert list_due(Phase.CLAIMS, Role.ENTRANT) == [(Step.CLAIM, 0)]
    assert list_due(Phase.CLAIMS, Role.ENTRANT, claims=[replace(RELAYED, payer=AUTHOR)]) == []
    assert list_due(Phase.CLAIMS, Role.RELAYER, RELAYER) == [(Step.CLAIM, 0)]


@pytest.mark.parametrize(
    ("phase", "has_verdict", "step"),
    [
        (Phase.TURN, False, Step.REVEAL),
        (Phase.VERIFICATION, False, Step.SUPPORT),
        (Phase.VERIFICATION, True, Step.SETTLE),
    ],
)
def test_best_claim_concerns_only_its_author_and_payer(phase, has_verdict, step):
    facts = {"claims": [RELAYED, replace(RELAYED, payer=RIVAL)], "has_verdict": has_verdict}
    assert list_due(phase, Role.ENTRANT, **facts) == list_due(phase, Role.RELAYER, RELAYER, **facts) == [(step, 1)]
    assert list_due(phase, Role.RELAYER, RIVAL, **facts) == []


def test_refund_concerns_the_payer_and_keepers_while_a_bond_is_left():
    assert list_due(Phase.WON, Role.RELAYER, RELAYER) == list_due(Phase.WON, Role.KEEPER) == [(Step.REFUND, 1)]
    assert (
        list_due(Phase.WON, Role.ENTRANT) == list_due(Phase.WON, Role.KEEPER, claims=[replace(RELAYED, bond=0)]) == []
    )


@pytest.mark.parametrize(
    ("phase", "role", "start", "step"),
    [
        (Phase.AWAITING_TEST_SET, Role.OWNER, 20, Step.RELEASE),
        (Phase.AWAITING_TEST_SET, Role.KEEPER, 30, Step.SKIP),
        (Phase.TURN, Role.KEEPER, 50, Step.SKIP),
    ],
)
def test_timed_step_is_due_from_its_first_second(phase, role, start, step):
    assert list_due(phase, role, now=start - 1) == []
    assert [due for due, _ in list_due(phase, role, now=start)] == [step]


@pytest.mark.parametrize("role", [Role.ENTRANT, Role.RELAYER])
def test_nobody_claims_without_a_prize(role):
    assert list_due(Phase.CLAIMS, role, claims=[], has_prize=False) == []
