"""Tests that the audit of a chaos run detects each kind of failure."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

import pytest

from devnet.audit import check_history, check_votes
from devnet.chaos.audit import History, judge
from devnet.chaos.contributors import Entry
from devnet.chaos.run import Load
from tests.kit.aggregation.signed import sign_attestation
from tests.kit.aggregation.votes import build_proposal, vote_on
from tests.kit.chain.tasks import build_task
from tests.kit.derived import derive_bytes
from tests.kit.portal.market import MarketChain, enter, find_task, name_operator, publish
from zarathustra.core.events import ChainEvent, Retracted, SubmissionSettled, TaskSubmitted
from zarathustra.core.messages import CertificatePosted
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Attempt, ProjectId, SubmissionIndex, TaskId

PROPOSAL = build_proposal(build_task())
VOTE = vote_on(PROPOSAL)
ENTRY = Entry(ProjectId(1), SubmissionIndex(1), Outcome.IMPROVED, Outcome.IMPROVED, seconds=7.0)


def post(task_id: TaskId) -> CertificatePosted:
    return CertificatePosted(task_id, Attempt(0), True, derive_bytes(32, "transaction"), 3, 1, name_operator(0))


def build_history() -> History:
    """Build the history of a run with one successful submission, in which every record was sent twice."""
    chain = MarketChain()
    chain.mine(*publish(), *enter(1, 1, Outcome.IMPROVED, 900_000))
    events = [timed.record for timed in chain.records if isinstance(timed.record, ChainEvent)]
    records = [*events, PROPOSAL, sign_attestation(VOTE, 0), post(find_task(1, 0)), post(find_task(1, 1))]
    posts = {"aggregator-1": 1, "aggregator-1-replica": 1}
    return History((ENTRY,), events, records * 2, dead_letters={}, posts=posts)


GOOD: Final = build_history()
LAST: Final = GOOD.events[-3]


def find(kind: type) -> ChainEvent:
    return next(event for event in GOOD.events if isinstance(event.fact, kind))


def again(event: ChainEvent) -> History:
    """Return the good history with `event` duplicated at another log index."""
    copy = replace(event, log_index=99)
    return replace(GOOD, events=[*GOOD.events, copy], records=[*GOOD.records, copy])


def without(event: ChainEvent) -> History:
    return replace(
        GOOD, events=[one for one in GOOD.events if one != event], records=[one for one in GOOD.records if one != event]
    )


FAULTS: Final[dict[str, Callable[[], History]]] = {
    "wrong outcome": lambda: replace(GOOD, entries=(replace(ENTRY, found=Outcome.WORSE),)),
    "submission settled twice": lambda: again(find(SubmissionSettled)),
    "task settled twice": lambda: again(find(TaskSubmitted)),
    "task not settled": lambda: without(find(TaskSubmitted)),
    "settlement not reported": lambda: replace(
        GOOD, records=[one for one in GOOD.records if one != post(find_task(1, 1))]
    ),
    "event missing on the bus": lambda: replace(GOOD, records=[one for one in GOOD.records if one != LAST]),
    "event retracted for nothing": lambda: replace(GOOD, records=[*GOOD.records, Retracted(LAST)]),
    "event that the chain does not have": lambda: replace(GOOD, records=[*GOOD.records, replace(LAST, log_index=99)]),
    "two votes": lambda: replace(GOOD, records=[*GOOD.records, sign_attestation(vote_on(PROPOSAL, approved=False), 0)]),
    "two proposals": lambda: replace(GOOD, records=[*GOOD.records, build_proposal(build_task(), score=5)]),
    "record given up": lambda: replace(GOOD, dead_letters={"unparsable": 1}),
    "no takeover": lambda: replace(GOOD, posts={"aggregator-1": 2, "aggregator-2": 1}),
}


def test_successful_run_meets_every_expectation() -> None:
    assert [one.text for one in judge(GOOD).expectations if not one.is_met] == []


@pytest.mark.parametrize("fault", FAULTS)
def test_audit_detects_a_faulty_run(fault: str) -> None:
    assert [one.text for one in judge(FAULTS[fault]()).expectations if not one.is_met] != []


@pytest.mark.parametrize(
    ("change", "reason", "upgraded", "failures"),
    [
        ({"report_hash": derive_bytes(32, "other report")}, "already_voted", True, 0),
        ({"report_hash": derive_bytes(32, "other report")}, "already_voted", False, 2),
        ({"report_hash": derive_bytes(32, "other report")}, "unparsable", True, 1),
        ({"challenger_score": 5}, "already_voted", True, 2),
        ({}, "already_voted", True, 1),
    ],
)
def test_upgrade_excuses_only_a_second_report_of_the_same_result(change, reason, upgraded, failures):
    second = replace(PROPOSAL, evaluation=replace(PROPOSAL.evaluation, **change))
    checks = check_history(GOOD.events, [*GOOD.records, second], {reason: 2}, upgraded=upgraded)
    assert list(checks.values()).count(False) == failures


def test_run_without_submissions_is_not_a_success() -> None:
    assert not all(one.is_met for one in judge(replace(GOOD, entries=(), events=[], records=[])).expectations)


@pytest.mark.parametrize(
    ("attempt", "slots", "passes"), [(0, [0, 1], [True, True]), (0, [0, 0], [True, False]), (1, [0, 1], [False, False])]
)
def test_lost_vote_fails_the_vote_check(attempt: int, slots: list[int], passes: list[bool]) -> None:
    event = find(TaskSubmitted)
    settled = replace(event, fact=replace(event.fact, task_id=VOTE.task_id, attempt=attempt, bitmap=0b11))
    assert list(check_votes([settled], [sign_attestation(VOTE, slot) for slot in slots]).values()) == passes


@pytest.mark.parametrize("values", [(8, 1.0, 119.0), (8, 1.0, float("nan")), (8, 0.0, 180.0), (0, 1.0, 180.0)])
def test_load_too_small_for_the_checks_is_rejected(values: tuple[int, float, float]) -> None:
    with pytest.raises(ValueError, match="chaos run needs"):
        Load(*values)
