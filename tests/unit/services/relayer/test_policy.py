"""Tests of the relayer's decisions about money."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from services.relayer.bonds import BondState
from services.relayer.duties import derive_state
from services.relayer.models import require_exact
from services.relayer.policy import (
    Purpose,
    Spending,
    Standing,
    Terms,
    TokenLimits,
    could_win,
    find_budget_objection,
    is_bond_due,
)
from tests.kit.chain.projects import build_params
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.core.competition import NO_COMPETITION, Claim, ClaimStatus, Details
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH

OWNER = b"\x01" * 20
TERMS = Terms({ETH.address: TokenLimits(ETH, max_bonds=100, min_prize=50)})
PARAMS = build_params(max_reward=100, bond=10)
CHECKED = replace(NO_COMPETITION, details=Details(version=2))
CLAIM = Claim(OWNER, 10, bytes(32), 9, 1, ClaimStatus.STANDING)


@pytest.mark.parametrize(
    ("terms", "params", "competition", "text"),
    [
        (TERMS, PARAMS, replace(CHECKED, details=Details(version=1)), "checked by the operators"),
        (replace(TERMS, owners=[bytes(20)]), PARAMS, CHECKED, "this owner"),
        (TERMS, replace(PARAMS, token=OWNER), CHECKED, "this token"),
        (TERMS, replace(PARAMS, max_reward=49), CHECKED, "prizes of at least"),
    ],
)
def test_competition_outside_the_terms_is_not_served(terms, params, competition, text):
    assert not TERMS.find_objection(SimpleNamespace(owner=OWNER, params=PARAMS), CHECKED)
    assert text in terms.find_objection(SimpleNamespace(owner=OWNER, params=params), competition)


@pytest.mark.parametrize(
    ("prize", "bond", "bonds"), [(100, 1, 4), (100, 25, 2), (100, 50, 1), (100, 51, 0), (9, 10, 0)]
)
def test_competition_gets_at_most_half_of_the_limit(prize, bond, bonds):
    assert TERMS.count_bonds(replace(PARAMS, max_reward=prize, bond=bond)) == bonds


@pytest.mark.parametrize("allowed", [1, 2, 3, 4])
def test_last_bond_is_kept_for_the_end_of_the_claim_period(allowed):
    assert not is_bond_due(lent=allowed - 1, allowed=allowed, time_left=0.13)
    assert is_bond_due(lent=allowed - 1, allowed=allowed, time_left=0.125)
    assert not is_bond_due(lent=allowed, allowed=allowed, time_left=0)


def test_model_behind_our_own_claim_cannot_win_but_one_behind_another_payers_can():
    model = Standing(5, registered_at=2)
    assert not could_win(model, [Standing(5, 1)], [], PARAMS)
    assert could_win(model, [Standing(5, 3), Standing(4, 1)], [CLAIM] * 9, PARAMS)
    assert not could_win(model, [], [CLAIM] * 10, PARAMS)  # their bonds are worth the whole prize


@pytest.mark.parametrize(
    ("purpose", "spent", "reserve", "largest"),
    [
        (Purpose.REGISTRATION, Spending(), 0, 25),
        (Purpose.REGISTRATION, Spending(40, 40, 0), 0, 10),
        (Purpose.REGISTRATION, Spending(40, 0, 0), 55, 5),
        (Purpose.PRIZE, Spending(50, 50, 25), 20, 30),
    ],
)
def test_budget_leaves_room_for_more_important_transactions(purpose, spent, reserve, largest):
    assert not find_budget_objection(purpose, largest, spent=spent, reserve=reserve, budget=100)
    assert find_budget_objection(purpose, largest + 1, spent=spent, reserve=reserve, budget=100)
    assert not find_budget_objection(Purpose.DUTY, 1_000, spent=spent, reserve=reserve, budget=100)


@pytest.mark.parametrize(
    ("known", "claim", "is_taken", "is_open", "state"),
    [
        (BondState.ABANDONED, CLAIM, True, False, BondState.PAID),  # a transaction that we gave up was mined
        (BondState.RETURNED, CLAIM, True, False, BondState.PAID),  # a reorg undid the refund
        (BondState.PAID, None, False, True, BondState.SENDING),  # a reorg undid the claim
        (BondState.ABANDONED, None, False, True, BondState.ABANDONED),
        (BondState.ABANDONED, None, True, True, BondState.UNUSED),
        (BondState.SENDING, None, False, False, BondState.UNUSED),
        (BondState.PAID, replace(CLAIM, bond=0), True, False, BondState.RETURNED),
        (BondState.PAID, replace(CLAIM, bond=0, status=ClaimStatus.FAILED), True, False, BondState.LOST),
    ],
)
def test_bond_follows_the_chain(known, claim, is_taken, is_open, state):
    assert derive_state(known, claim, is_taken=is_taken, are_claims_open=is_open) is state


@pytest.mark.parametrize(
    ("architecture", "evaluator"),
    [
        (SQUARE, b"def evaluate(model, rng):\n    return rng.random()\n"),
        (SQUARE, holdout_evaluator(inputs={"x": {"generator": "uniform", "low": 0, "high": 1}})),
        (SQUARE.replace(b'"exact"', b'"cpu"'), holdout_evaluator()),
    ],
    ids=["code", "random inputs", "inexact engine"],
)
def test_competition_whose_scores_can_differ_gets_no_bond(architecture, evaluator):
    require_exact(SQUARE, holdout_evaluator())
    with pytest.raises(Invalid, match="cannot score this competition exactly"):
        require_exact(architecture, evaluator)
