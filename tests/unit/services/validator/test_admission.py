"""Tests that the validator's per-sender limits are exact and reset on time, and for its decision cache."""

from contextlib import ExitStack
from dataclasses import replace

import pytest

from services.validator.admission import MAX_DECISIONS, MAX_PLACES, MAX_REPEATS, MAX_WAITING, Decisions
from tests.kit.signing.operators import make_keys
from tests.kit.signing.values import make_evaluation
from zarathustra.bus.records import Record
from zarathustra.core.errors import Invalid, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlockNumber, TaskId, Topic

SENDER, OTHER = (make_keys(number).operator_id for number in range(2))
BLOCK = BlockNumber(7)
EVALUATION = make_evaluation(SENDER)
ANSWER = Record(Topic.ATTESTATIONS, b"task", b"vote")


def test_repeated_proposal_gets_the_cached_response_a_limited_number_of_times() -> None:
    decisions = Decisions()
    assert decisions.find_cached_response(EVALUATION) is None
    with decisions.deciding(EVALUATION) as answer:
        assert decisions.find_cached_response(EVALUATION) == ()  # the first request is still being decided
        assert answer.give(ANSWER) == ANSWER
    answers = [decisions.find_cached_response(EVALUATION) for _ in range(MAX_REPEATS + 1)]
    assert answers == [(ANSWER,)] * MAX_REPEATS + [()]


def test_proposal_is_decided_again_after_a_failed_decision() -> None:
    decisions = Decisions()
    with pytest.raises(Invalid), decisions.deciding(EVALUATION):
        raise Invalid(Reason.ALREADY_VOTED, "no vote")
    assert decisions.find_cached_response(EVALUATION) is None


def test_full_decision_cache_evicts_only_the_oldest_entry() -> None:
    decisions = Decisions()
    evaluations = [replace(EVALUATION, task_id=TaskId(n.to_bytes(32, "big"))) for n in range(MAX_DECISIONS + 1)]
    for evaluation in evaluations[:-1]:
        with decisions.deciding(evaluation) as answer:
            answer.give(ANSWER)
    assert decisions.find_cached_response(evaluations[0]) == (ANSWER,)
    with decisions.deciding(evaluations[-1]) as answer:
        answer.give(ANSWER)
    assert [decisions.find_cached_response(evaluations[index]) for index in (0, 1, -1)] == [None, (ANSWER,), (ANSWER,)]


def test_finishing_an_evicted_decision_keeps_the_newer_one() -> None:
    """An evicted proposal may be decided again, and finishing the first decision must not discard the second."""
    decisions = Decisions()
    with decisions.deciding(EVALUATION), decisions.deciding(EVALUATION) as later:
        later.give(ANSWER)
    assert decisions.find_cached_response(EVALUATION) == (ANSWER,)


def test_performer_that_fills_its_slots_waits_for_a_free_one() -> None:
    decisions = Decisions()
    with ExitStack() as held:
        for _ in range(MAX_PLACES):
            decisions.check_capacity(EVALUATION, BLOCK)
            held.enter_context(decisions.deciding(EVALUATION))
        decisions.check_capacity(replace(EVALUATION, performer=OTHER), BLOCK)
        for number in range(MAX_WAITING + 1):
            with pytest.raises(TooEarly if number < MAX_WAITING else Invalid):
                decisions.check_capacity(replace(EVALUATION, attempt=Attempt(number)), BLOCK)
    decisions.check_capacity(EVALUATION, BLOCK)
