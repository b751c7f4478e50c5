"""Tests for choosing a contributor's next action after the commit."""

from itertools import product

import pytest

from zarathustra.core.formatting.turns import describe_stopping
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.turn import LAST_BLOCKS, Action, Plan, Turn, choose_action, choose_plan, limit_extensions


def test_model_is_uploaded_only_if_a_task_exists_or_the_reveal_opens_one() -> None:
    flags, clocks = (False, True), (None, -1, LAST_BLOCKS, LAST_BLOCKS + 1)
    for status, is_due, is_certain, left in product(SubmissionStatus, flags, flags, clocks):
        turn = Turn(status, is_due, is_certain, left)
        action = choose_action(turn)
        uploads = action is Action.UPLOAD or (action is Action.REVEAL and not turn.must_reveal_first)
        is_in_time = status is SubmissionStatus.COMMITTED and left in (None, LAST_BLOCKS + 1)
        gets_task = is_due and is_certain and (is_in_time or status is SubmissionStatus.REVEALED)
        assert uploads == (status is SubmissionStatus.EVALUATING or gets_task), turn
        assert (action is Action.REVEAL) == (status is SubmissionStatus.COMMITTED and is_due), turn


@pytest.mark.parametrize(
    ("outcome", "chance", "can_forfeit", "owner_pays_misses", "plan"),
    [
        (Outcome.NOT_IMPROVED, 0.01, True, False, Plan.REVEAL),
        (Outcome.IMPROVED, 0.0, True, False, Plan.REVEAL),
        (Outcome.EVALUATOR_FAILED, 0.0, True, False, Plan.REVEAL),
        (Outcome.NONE, None, True, False, Plan.REVEAL),
        (Outcome.NOT_IMPROVED, 0.0, True, True, Plan.FORFEIT),
        (Outcome.INVALID, 0.0, True, False, Plan.FORFEIT),
        (Outcome.NOT_IMPROVED, 0.0, False, True, Plan.REVEAL),
        (Outcome.NOT_IMPROVED, 0.0, False, False, Plan.WITHHOLD),
        (Outcome.WORSE, 0.0, False, True, Plan.WITHHOLD),
    ],
)
def test_overtaken_model_is_abandoned_only_if_it_cannot_win(
    outcome: Outcome, chance: float | None, can_forfeit: bool, owner_pays_misses: bool, plan: Plan
) -> None:
    assert choose_plan(outcome, chance, can_forfeit=can_forfeit, owner_pays_misses=owner_pays_misses) is plan


@pytest.mark.parametrize(
    ("outcome", "chance", "cap", "plan", "accepted_plan"),
    [
        (Outcome.IMPROVED, 1.0, {"cap_loss": 0.49}, Plan.REVEAL, Plan.REVEAL),
        (Outcome.IMPROVED, 1.0, {"cap_loss": 0.5}, Plan.FORFEIT, Plan.REVEAL),
        (Outcome.NOT_IMPROVED, 0.0, {"cap_loss": 1.0}, Plan.FORFEIT, Plan.REVEAL),
        (Outcome.IMPROVED, 1.0, {"cap_loss": 0.1, "is_cap_used_up": True}, Plan.REVEAL, Plan.REVEAL),
        (Outcome.WORSE, 0.0, {}, Plan.FORFEIT, Plan.FORFEIT),
        (None, None, {}, Plan.REVEAL, Plan.REVEAL),
        (None, None, {"is_cap_used_up": True}, Plan.FORFEIT, Plan.REVEAL),
    ],
)
def test_overtaken_model_that_loses_to_the_cap_stays_private_unless_that_is_accepted(
    outcome, chance, cap, plan, accepted_plan
):
    facts = {"can_forfeit": True, "owner_pays_misses": False, **cap}
    assert choose_plan(outcome, chance, **facts) is plan
    assert choose_plan(outcome, chance, **facts, accepts_cap=True) is accepted_plan


@pytest.mark.parametrize(
    ("outcome", "cap_loss", "plan"),
    [
        (Outcome.IMPROVED, 0.0, Plan.REVEAL),
        (Outcome.IMPROVED, 0.5, Plan.WITHHOLD),
        (Outcome.WORSE, 0.0, Plan.WITHHOLD),
        (None, 0.0, Plan.WITHHOLD),
    ],
)
def test_model_is_revealed_after_a_late_rival_only_if_its_bond_and_reward_are_safe(outcome, cap_loss, plan):
    facts = {"can_forfeit": False, "owner_pays_misses": False, "has_late_rival": True, "cap_loss": cap_loss}
    assert choose_plan(outcome, 0.1, **facts) is plan


def test_default_extension_fees_total_at_most_the_bond() -> None:
    assert [limit_extensions(requested, bond=45, fee=10) for requested in (None, 0, 9)] == [4, 0, 9]
    assert [limit_extensions(requested, bond=45, fee=10, is_sealed=True) for requested in (None, 9)] == [0, 9]


@pytest.mark.parametrize(
    ("has_gate", "can_forfeit", "cost"),
    [
        (False, False, "your whole bond of 4, and"),
        (False, True, "bond of 4 (only the fee of 1"),
        (True, True, "costs the fee"),
    ],
)
def test_stop_warning_rounds_the_date_down_and_states_the_cost(has_gate: bool, can_forfeit: bool, cost: str) -> None:
    text = describe_stopping(119, bond="4", fee="1", has_gate=has_gate, can_forfeit=can_forfeit)
    assert "before 1970-01-01 00:01 UTC" in text
    assert cost in text
