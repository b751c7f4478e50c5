"""Tests that cost quotes cover the measured gas use of the contract calls."""

import json

import pytest

from tests.kit.chain.gas import OSAKA
from tests.kit.paths import ROOT
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import COMMIT, COMPETITION, OPENING, PROJECT
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.sdk.projects.quotes import Quote, validate_funds


def test_gas_estimates_cover_the_measured_calls() -> None:
    measured = json.loads((ROOT / "contracts" / "snapshots" / "settlement.json").read_text())
    assert int(measured["createProject, which opens the baseline"]) < OSAKA.compute_gas(PROJECT)
    assert int(measured["commit"]) + int(measured["reveal, which opens the task"]) < OSAKA.compute_gas(COMMIT, OPENING)


def test_gas_estimate_covers_publishing_a_competition() -> None:
    measured = json.loads((ROOT / "contracts" / "snapshots" / "settlement.json").read_text())
    calls = ("createGatedProject, which opens the baseline", "Holdout.open")
    assert sum(int(measured[call]) for call in calls) < OSAKA.compute_gas(PROJECT, COMPETITION)


def test_balance_one_wei_short_is_rejected() -> None:
    validate_funds(Quote(ZERO_ADDRESS, payment=Wei(10), gas_cost=Wei(5), balance=Wei(15)))
    with pytest.raises(Invalid, match=r"^low_balance:"):
        validate_funds(Quote(ZERO_ADDRESS, payment=Wei(10), gas_cost=Wei(5), balance=Wei(14)))


def test_token_payment_needs_eth_only_for_gas() -> None:
    validate_funds(Quote(Address(b"\x01" * 20), payment=Wei(10), gas_cost=Wei(5), balance=Wei(5)))
