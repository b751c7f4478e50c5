"""Tests for an entrant's stage in each phase of a competition, and for the ranking of claims."""

import random
from dataclasses import replace
from itertools import product

import pytest

from zarathustra.core.competition import NO_COMPETITION, Claim, ClaimStatus, Details, Ending, Phase, Stage
from zarathustra.core.competition.entrant import (
    count_better_claims,
    find_stage_of_claim,
    find_stage_without_claim,
    is_worth_claiming,
)
from zarathustra.core.formatting.competitions import describe_phase, explain_stage
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.types import ZERO32, ZERO_ADDRESS

RELEASED = replace(NO_COMPETITION, claims_until=1_801_440_000, best=1)
CLAIM = Claim(ZERO_ADDRESS, 5, ZERO32, 100, 10, ClaimStatus.STANDING)


@pytest.mark.parametrize(
    ("competition", "stage"),
    [
        (replace(NO_COMPETITION, phase=Phase.REGISTRATION), Stage.REGISTERED),
        (replace(NO_COMPETITION, phase=Phase.AWAITING_TEST_SET), Stage.REGISTERED),
        (replace(NO_COMPETITION, phase=Phase.CHECKING), Stage.REGISTERED),
        (replace(NO_COMPETITION, phase=Phase.NO_WINNER), Stage.CALLED_OFF),
        (replace(RELEASED, phase=Phase.CLAIMS), Stage.CLAIMABLE),
        (replace(RELEASED, phase=Phase.TURN), Stage.MISSED),
        (replace(RELEASED, phase=Phase.WON), Stage.MISSED),
    ],
)
def test_stage_of_a_registration_without_a_claim_follows_the_phase(competition, stage):
    assert find_stage_without_claim(competition, has_registered=True, has_unregistered=False) is stage


@pytest.mark.parametrize("phase", list(Phase)[1:])
def test_unregistered_ticket_can_be_registered_only_until_the_deadline(phase):
    stage = find_stage_without_claim(replace(RELEASED, phase=phase), has_registered=False, has_unregistered=True)
    assert stage is (Stage.UNREGISTERED if phase is Phase.REGISTRATION else Stage.MISSED)


@pytest.mark.parametrize(
    ("phase", "number", "is_unrevealed", "stage"),
    [
        (Phase.CLAIMS, 1, False, Stage.CLAIMED),
        (Phase.TURN, 1, False, Stage.YOUR_TURN),
        (Phase.TURN, 2, False, Stage.CLAIMED),
        (Phase.VERIFICATION, 1, True, Stage.REVEALING),
        (Phase.VERIFICATION, 1, False, Stage.VERIFYING),
        (Phase.VERIFICATION, 2, True, Stage.CLAIMED),
    ],
)
def test_only_the_best_standing_claim_gets_its_turn(phase, number, is_unrevealed, stage):
    assert find_stage_of_claim(replace(RELEASED, phase=phase), number, CLAIM, is_unrevealed=is_unrevealed) is stage


@pytest.mark.parametrize(
    ("phase", "status", "stage"),
    [
        (Phase.WON, ClaimStatus.WON, Stage.WON),
        (Phase.WON, ClaimStatus.STANDING, Stage.OUTRANKED),
        (Phase.TURN, ClaimStatus.FAILED, Stage.FAILED),
        (Phase.NO_WINNER, ClaimStatus.STANDING, Stage.CALLED_OFF),
    ],
)
def test_claim_without_a_bond_is_won_outranked_failed_or_called_off(phase, status, stage):
    claim = replace(CLAIM, status=status, bond=0)
    assert find_stage_of_claim(replace(RELEASED, phase=phase), 1, claim, is_unrevealed=False) is stage


def test_stage_is_never_final_while_the_contract_holds_a_bond():
    """The client archives its tickets at a final stage, so it would never collect the bond."""
    for phase, status, number, is_unrevealed in product(Phase, ClaimStatus, (1, 2), (False, True)):
        competition, claim = replace(RELEASED, phase=phase), replace(CLAIM, status=status)
        assert not find_stage_of_claim(competition, number, claim, is_unrevealed=is_unrevealed).is_final


@pytest.mark.parametrize("seed", range(20))
def test_claims_are_ranked_by_gain_and_then_by_registration(seed):
    rng = random.Random(seed)
    own, *others = (replace(CLAIM, gain=rng.randrange(3), registered_at=at) for at in rng.sample(range(99), 12))
    failed = replace(CLAIM, gain=9, status=ClaimStatus.FAILED)
    ranking = sorted([own, *others], key=lambda claim: (-claim.gain, claim.registered_at))
    assert count_better_claims([failed, *others], own.gain, own.registered_at) == ranking.index(own)


@pytest.mark.parametrize(
    ("better", "bond", "are_free", "expected"),
    [(19, 5, False, True), (20, 5, False, False), (99, 1, False, True), (0, 200, False, True), (999, 5, True, True)],
)
def test_claim_is_made_until_the_better_claims_have_staked_the_prize(better, bond, are_free, expected):
    assert is_worth_claiming(better, prize=100, bond=bond, are_false_claims_free=are_free) is expected


def test_each_ending_of_a_checked_competition_is_explained_differently():
    ended = [replace(RELEASED, details=Details(version=2, ending=ending)) for ending in Ending]
    assert len({explain_stage(Stage.CALLED_OFF, one, 7) for one in ended}) == len(Ending)
    assert len({explain_stage(stage, ended[0], 7) for stage in Stage}) == len(Stage)


def test_every_phase_and_stage_has_a_distinct_description():
    assert len({describe_phase(replace(RELEASED, phase=phase)) for phase in Phase}) == len(Phase)
    assert len({explain_stage(stage, RELEASED, 7) for stage in Stage}) == len(Stage)
    assert "until 2027-02-01 00:00 UTC" in explain_stage(Stage.CLAIMABLE, RELEASED, 7)


def test_no_stage_calls_the_entry_a_model_since_it_may_be_a_file_of_predictions():
    for stage, version, is_free, is_held in product(Stage, (1, 2), (False, True), (False, True)):
        competition = replace(RELEASED, details=Details(version=version))
        assert "model" not in explain_stage(stage, competition, 7, is_free=is_free, is_held=is_held)


def test_far_future_date_is_clamped_to_the_end_of_year_9999():
    assert format_date(2**64 - 1) == "9999-12-31 23:59:59 UTC"
