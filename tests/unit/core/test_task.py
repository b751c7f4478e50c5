"""Tests for a task's attempt schedule, the rotation of performers and aggregators, and the quorum rule."""

from dataclasses import replace

import pytest

from tests.kit.chain.tasks import build_operators, build_task
from zarathustra.core.quorum import is_approved, is_rejected
from zarathustra.core.task import attempt_end, effective_attempt, is_next_attempt, next_look, performer_of, turn_of
from zarathustra.core.types import Attempt, BlockNumber, Bps, Seed, Wei

TASK = build_task(seed_block=100, attempt_blocks=10, max_attempts=3)


@pytest.mark.parametrize(("block", "expected"), [(99, None), (100, 0), (109, 0), (110, 1), (129, 2), (130, None)])
def test_effective_attempt_advances_with_time_without_a_certificate(block: int, expected: int | None) -> None:
    assert effective_attempt(TASK, BlockNumber(block)) == expected


def test_rejection_certificate_starts_the_next_attempt_immediately() -> None:
    task = replace(TASK, attempt=Attempt(1), attempt_start=BlockNumber(104))
    assert effective_attempt(task, BlockNumber(104)) == 1
    assert effective_attempt(task, BlockNumber(114)) == 2
    assert [attempt_end(task, Attempt(attempt)) for attempt in (1, 2)] == [113, 123]


@pytest.mark.parametrize(
    ("block", "following"), [(99, 0), (100, 1), (109, 1), (110, 2), (120, None), (129, None), (130, None)]
)
def test_is_next_attempt_is_true_only_for_the_following_attempt(block: int, following: int | None) -> None:
    """A proposal for the next attempt is worth holding until it starts. Proposals for other attempts are not."""
    found = [attempt for attempt in range(5) if is_next_attempt(TASK, Attempt(attempt), BlockNumber(block))]
    assert found == ([] if following is None else [following])


def test_recheck_interval_grows_the_longer_a_task_is_final() -> None:
    looks = [next_look(BlockNumber(100), BlockNumber(head)) for head in (100, 101, 102, 104, 164)]
    assert looks == [101, 102, 104, 108, 228]


def test_last_attempt_is_cut_short_by_the_deadline() -> None:
    assert attempt_end(TASK, Attempt(0)) == 109
    assert attempt_end(TASK, Attempt(2)) == 129
    late = replace(TASK, attempt=Attempt(2), attempt_start=BlockNumber(125))
    assert attempt_end(late, Attempt(2)) == TASK.deadline - 1


def test_performer_rotates_through_the_occupied_slots() -> None:
    operators = build_operators(10, 10, 10).operators
    seed = Seed((7).to_bytes(32, "big"))
    chosen = [performer_of(operators, seed, Attempt(attempt)).slot for attempt in range(4)]
    assert chosen == [1, 2, 0, 1]


def test_turn_lasts_the_given_number_of_blocks() -> None:
    operators = build_operators(10, 10, 10).operators
    assert [turn_of(operators, BlockNumber(block), 5).slot for block in (0, 4, 5, 14, 15)] == [0, 0, 1, 2, 0]


@pytest.mark.parametrize(("operators", "approve_at", "reject_at"), [(3, 2, 2), (50, 34, 17), (100, 67, 34)])
def test_quorum_of_equal_operators_at_66_percent_matches_the_truth_table(
    operators: int, approve_at: int, reject_at: int
) -> None:
    total, quorum = Wei(operators), Bps(6_600)
    assert is_approved(signed=Wei(approve_at), total=total, quorum_bps=quorum)
    assert not is_approved(signed=Wei(approve_at - 1), total=total, quorum_bps=quorum)
    assert is_rejected(rejected=Wei(reject_at), total=total, quorum_bps=quorum)
    assert not is_rejected(rejected=Wei(reject_at - 1), total=total, quorum_bps=quorum)


def test_is_rejected_is_false_without_any_stake() -> None:
    assert not is_rejected(rejected=Wei(0), total=Wei(0), quorum_bps=Bps(6_600))
