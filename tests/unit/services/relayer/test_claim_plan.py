"""Tests of the choice of the model that gets a bond."""

from dataclasses import replace
from itertools import permutations

import pytest

from services.relayer.claim_plan import PROMPT_CLAIMS, Plan, Situation, find_unclaimed, list_beaten, plan_claim
from services.relayer.model import Model
from zarathustra.core.competition import Claim, ClaimStatus

HOUR = 3_600
START = Situation(candidates=[], own={}, spare_bonds=5, can_move=True, time_left=72 * HOUR, period=72 * HOUR)


def build_model(gain: int, registered_at: int = 1, *, is_private: bool = False) -> Model:
    unused = {"project": 1, "commitment": b"", "min_gain": 1, "signature": b"", "sender": b"", "file": "model"}
    account = bytes([gain, registered_at]) * 10
    return Model(
        account=account, gain=gain, registered_at=registered_at, is_early=True, is_private=is_private, **unused
    )


def build_claim(model: Model) -> Claim:
    return Claim(model.account, 1, model.commitment, model.gain, model.registered_at, ClaimStatus.STANDING)


def receive(situation: Situation, *models: Model) -> Situation:
    """Add one model after another, and carry out every plan that is due."""
    for model in models:
        candidates = sorted([*situation.candidates, model], key=lambda one: one.rank, reverse=True)
        situation = replace(situation, candidates=candidates)
        while (plan := plan_claim(situation)) and plan.is_due:
            own = {**situation.own, plan.moved or len(situation.own) + 1: build_claim(plan.model)}
            spare, sent = situation.spare_bonds - (not plan.moved), situation.claims_sent + 1
            situation = replace(situation, own=own, spare_bonds=spare, claims_sent=sent)
    return situation


@pytest.mark.parametrize(("bonds", "claimed"), [(1, 1), (2, 2), (5, 2)])
def test_best_models_have_the_bonds_in_any_order_of_arrival(bonds, claimed):
    models = [build_model(9, 1), build_model(9, 2), build_model(9, 3), build_model(5), build_model(2)]
    for order in permutations(models):
        end = receive(replace(START, spare_bonds=bonds, is_scoring=True), *order)
        assert set(end.own.values()) == set(map(build_claim, models[:claimed]))
        assert plan_claim(end) is None


def test_runner_up_is_unclaimed_until_it_has_a_bond():
    models = [build_model(9), build_model(5), build_model(2)]
    first, both = (dict(enumerate(map(build_claim, models[:count]), 1)) for count in (1, 2))
    assert find_unclaimed(models, first, has_runner_up=True) is models[1]
    assert find_unclaimed(models, first, has_runner_up=False) is None
    assert find_unclaimed(models, both, has_runner_up=True) is None


def test_private_model_is_claimed_only_while_it_leads():
    end = receive(START, *(build_model(gain, is_private=gain > 7) for gain in (9, 8, 7)))
    assert [claim.gain for claim in end.own.values()] == [9, 7]


def test_long_series_of_better_models_is_throttled_but_the_last_gets_its_bond():
    end = receive(replace(START, is_over_budget=True), *map(build_model, range(1, 100)))
    assert end.claims_sent == PROMPT_CLAIMS
    plan = plan_claim(replace(end, idle_for=15 * HOUR, time_left=57 * HOUR))
    assert (plan.is_due, plan.model.gain) == (True, 99)


@pytest.mark.parametrize("can_move", [True, False])
def test_gas_shortage_reserves_claims_for_early_and_late_models(can_move):
    short = replace(START, can_move=can_move, is_short_of_gas=True, is_scoring_early=True)
    late = [replace(build_model(gain), is_early=False) for gain in range(50, 54)]
    end = receive(short, *map(build_model, range(1, 41)))
    assert end.claims_sent == 1
    end = receive(replace(end, is_scoring_early=False), *late)
    assert (end.claims_sent, max(claim.gain for claim in end.own.values())) == (2, 40)
    plan = plan_claim(replace(end, time_left=18 * HOUR, idle_for=HOUR))
    assert (plan.is_due, plan.model) == (True, late[-1])
    assert not plan_claim(replace(end, time_left=16 * HOUR, idle_for=HOUR)).is_due


def test_last_fixed_bond_waits_only_for_other_models_and_leaves_eighteen_hours():
    end = receive(replace(START, can_move=False, expects_models=True), *map(build_model, (2, 1, 3, 4, 5, 6)))
    assert [claim.gain for claim in end.own.values()] == [2, 3, 4, 5]
    assert plan_claim(replace(end, expects_models=False)).is_due
    assert plan_claim(replace(end, time_left=18 * HOUR)).is_due
    assert plan_claim(replace(end, spare_bonds=0)).lacks_bond


@pytest.mark.parametrize(("gain", "moved"), [(6, 1), (4, 0)])
def test_claim_whose_model_was_lost_is_moved_or_ignored(gain, moved):
    orphans, model = {1: build_claim(build_model(5)), 2: build_claim(build_model(9))}, build_model(gain)
    assert plan_claim(replace(START, candidates=[model], orphans=orphans)) == Plan(model, moved)


def test_only_models_behind_a_claim_of_ours_are_deleted():
    models = [build_model(gain) for gain in range(9, 0, -1)]
    assert list_beaten(models, []) == []
    assert [one.gain for one in list_beaten(models, [build_claim(build_model(gain)) for gain in (4, 2)])] == [3, 1]
