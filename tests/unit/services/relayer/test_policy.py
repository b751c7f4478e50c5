"""Tests of the relayer's decisions about money."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from services.relayer.bonds import Loan, derive_loan
from services.relayer.intake import require_exact
from services.relayer.policy import (
    Spending,
    Terms,
    TokenLimits,
    Usage,
    compute_room,
    estimate_needs,
    find_budget_objection,
)
from services.relayer.withdrawals import Transfer, schedule_transfer
from tests.kit.chain.gas import AMSTERDAM, OSAKA
from tests.kit.chain.projects import build_params
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.core.competition import NO_COMPETITION, Claim, ClaimStatus, Details
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH
from zarathustra.formats.spec import ProjectSpec
from zarathustra.relaying.messages import QuoteRequest
from zarathustra.relaying.responses import WithdrawalState

OWNER = b"\x01" * 20
TERMS = Terms({ETH.address: TokenLimits(ETH, max_bonds=100, min_prize=50)})
PARAMS = build_params(max_reward=100, bond=10)
CHECKED = replace(NO_COMPETITION, details=Details(version=2))
CLAIM = Claim(OWNER, 10, bytes(32), 9, 1, ClaimStatus.STANDING)


@pytest.mark.parametrize(
    ("terms", "params", "competition", "text"),
    [
        (TERMS, PARAMS, replace(CHECKED, details=Details(version=1)), "checked by the operators"),
        (replace(TERMS, owners=[bytes(20)]), PARAMS, CHECKED, "this host"),
        (TERMS, replace(PARAMS, token=OWNER), CHECKED, "this token"),
        (TERMS, replace(PARAMS, max_reward=49), CHECKED, "prizes of at least"),
    ],
)
def test_competition_outside_the_terms_is_not_served(terms, params, competition, text):
    assert not TERMS.find_objection(SimpleNamespace(owner=OWNER, params=PARAMS), CHECKED)
    assert text in terms.find_objection(SimpleNamespace(owner=OWNER, params=params), competition)


@pytest.mark.parametrize(
    ("prize", "bond", "bonds"), [(100, 1, 8), (100, 25, 2), (100, 50, 1), (100, 51, 0), (9, 10, 0)]
)
def test_competition_gets_at_most_half_of_the_limit(prize, bond, bonds):
    assert TERMS.count_bonds(ETH.address, prize, bond) == bonds


@pytest.mark.parametrize(("spent", "largest"), [(Spending(), 25), (Spending(40, 40, 0), 10), (Spending(95, 0, 0), 5)])
def test_unpaid_registrations_get_a_part_of_the_budget(spent, largest):
    assert not find_budget_objection(largest, spent=spent, budget=100)
    assert find_budget_objection(largest + 1, spent=spent, budget=100)


@pytest.mark.parametrize(
    ("reserved", "own", "may_claim", "amounts"),
    [
        (0, [CLAIM], False, (10, 10, 0)),  # the disk was lost, or a reorg undid the refund
        (20, [CLAIM], True, (20, 10, 0)),  # the second claim may be pending
        (20, [], False, (0, 0, 0)),
        (10, [replace(CLAIM, bond=0)], False, (0, 0, 0)),
        (20, [replace(CLAIM, bond=0, status=ClaimStatus.FAILED), CLAIM], False, (10, 10, 10)),
    ],
)
def test_loan_follows_the_chain(reserved, own, may_claim, amounts):
    loan = derive_loan(Loan(1, ETH.address, reserved), own, 10, may_claim=may_claim)
    assert (loan.reserved, loan.staked, loan.lost) == amounts


@pytest.mark.parametrize(
    ("own", "other", "free", "room"),
    [
        (Usage(5, 0), Usage(0, 0), 1_000, 20),
        (Usage(0, 0), Usage(10, 90), 1_000, 10),
        (Usage(0, 0), Usage(10, 20), 13, 3),
        (Usage(5, 20), Usage(100, 0), 1_000, 15),
        (Usage(5, 20), Usage(0, 0), 2, 2),
    ],
)
def test_storage_that_an_owner_paid_for_is_kept_for_its_competition(own, other, free, room):
    assert compute_room(own, [other], limit=100, free=free) == room


@pytest.mark.parametrize("gas_price", [10**8, 10**11])
@pytest.mark.parametrize(("schedule", "gas"), [(OSAKA, 58_112), (AMSTERDAM, 146_032)])
def test_paid_quote_covers_its_registrations_at_the_quoted_gas_price(gas_price, schedule, gas):
    needs = estimate_needs(QuoteRequest(OWNER, ETH.address, 100, 5), schedule, service_fee=10**16, fee_per_gib=10**15)
    assert needs.compute_gas_credit(needs.compute_price(gas_price)) == 500 * gas * gas_price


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
    require_exact(ProjectSpec(architecture=SQUARE, evaluator=holdout_evaluator()))
    with pytest.raises(Invalid, match="cannot score this competition exactly"):
        require_exact(ProjectSpec(architecture=architecture, evaluator=evaluator))


def test_transfer_that_keeps_costing_gas_waits_for_days():
    failed = Transfer(WithdrawalState.FAILED, was_sent=True)
    assert [schedule_transfer(failed, count, 0, is_closed=False) / 86_400 for count in range(1, 6)] == [0, 0, 1, 2, 4]
