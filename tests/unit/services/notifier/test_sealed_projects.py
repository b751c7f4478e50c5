"""Tests for the messages about projects that take sealed models."""

import sqlite3

import pytest

from services.notifier.message_texts import describe
from services.notifier.subjects import Subjects
from tests.kit.chain.projects import FIRST, OWNER, PROJECT, build_params
from zarathustra.core import events
from zarathustra.core.formatting.amounts import ETH
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.types import ZERO32

ETHER = 10**18
PARAMS = build_params(reward_rule=RewardRule.CAPPED, reward_rate=ETHER // 100, max_reward=100 * ETHER)
CREATED = events.ProjectCreated(PROJECT, OWNER, PARAMS)
REVEALED = events.SubmissionRevealed(PROJECT, FIRST, "bafksealed")
OFFERED = events.SubmissionOffered(PROJECT, FIRST, 50 * ETHER, ZERO32)


def tell(*facts: events.Fact, markets: tuple[int, ...] = (0,)) -> str:
    """Return the message about the last event."""
    subjects = Subjects(sqlite3.connect(":memory:"), sealing_markets=markets)
    for fact in facts:
        subjects.learn(fact)
    return describe(facts[-1], subjects.find(facts[-1]), ETH, is_retracted=False)


def settle(outcome: Outcome, gain: int = 0) -> events.SubmissionSettled:
    return events.SubmissionSettled(PROJECT, FIRST, ZERO32, outcome, 0, gain, gain)


def test_miss_below_the_price_names_both_amounts():
    text = tell(CREATED, REVEALED, OFFERED, settle(Outcome.NOT_IMPROVED, gain=200))
    assert "below your price: it earns at most 2 ETH, and the lowest reward that you accept is 50 ETH" in text


def test_plain_reveal_after_a_reorg_forgets_the_offer():
    text = tell(CREATED, REVEALED, OFFERED, REVEALED, settle(Outcome.NOT_IMPROVED, gain=200))
    assert "anybody can copy it" in text


@pytest.mark.parametrize("outcome", [Outcome.WORSE, Outcome.INVALID, Outcome.UNREVEALED])
def test_only_a_sealed_project_is_said_to_cost_one_fee(outcome):
    one_fee, gate = "comes back minus the fee", events.GateNamed(PROJECT, OWNER, 100)
    assert one_fee in tell(CREATED, settle(outcome))
    assert one_fee not in tell(CREATED, settle(outcome), markets=(1,))
    assert one_fee not in tell(CREATED, gate, settle(outcome))


def test_only_a_plain_model_is_urged_to_prepay_a_task():
    reopened = events.SubmissionReopened(PROJECT, FIRST)
    assert "prepay" in tell(CREATED, REVEALED, reopened)
    assert "prepay" not in tell(CREATED, REVEALED, OFFERED, reopened)


def test_awaited_key_names_the_reward_and_the_block_of_the_undo():
    text = tell(CREATED, events.KeyAwaited(PROJECT, FIRST, ETHER, 3_700))
    assert "reward of 1 ETH waits" in text
    assert "from block 3700 on" in text


def test_returned_offer_names_the_winner_and_what_the_model_would_earn():
    returned = events.SubmissionReturned(PROJECT, FIRST, 7, 60 * ETHER, 140 * ETHER, 50 * ETHER, 45 * ETHER)
    text = tell(CREATED, REVEALED, OFFERED, returned)
    assert "Submission 7 won first" in text
    assert "whole bond" in text
    assert "would earn about 35 ETH now" in text
