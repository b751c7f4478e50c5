"""Tests for deriving a submission's timeline from chain events and operator messages."""

from typing import Any

import pytest

from tests.kit.aggregation.votes import build_attestation, build_proposal, vote_on
from tests.kit.chain.tasks import SEED_BLOCK, build_operators, build_task
from tests.kit.derived import derive_bytes
from zarathustra.core import events
from zarathustra.core.messages import CertificateIssued, TaskStalled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.timeline import Seen, Situation, Stage, Step, build_timeline
from zarathustra.core.types import (
    ZERO32,
    Address,
    Attempt,
    BlockNumber,
    BlsSignature,
    Micro,
    OperatorId,
    ProjectId,
    SetVersion,
    SubmissionIndex,
    Wei,
)

PLACE: dict[str, Any] = {"project_id": ProjectId(1), "index": SubmissionIndex(1)}
CONTRIBUTOR = Address(derive_bytes(20, "contributor"))
TASK = build_task()
OPERATORS = build_operators(1, 1, 1).operators
STAKES = {operator.operator_id: operator.stake for operator in OPERATORS}
PERFORMER, POSTER = OPERATORS[0].operator_id, OPERATORS[1].operator_id

COMMITTED = events.SubmissionCommitted(**PLACE, contributor=CONTRIBUTOR, commitment=ZERO32)
REVEALED = events.SubmissionRevealed(**PLACE, parameters_cid="bafk")
OPENED = events.TaskOpened(
    task_id=TASK.task_id,
    project_id=ProjectId(1),
    submission_index=SubmissionIndex(1),
    opening=0,
    input_root=ZERO32,
    k=0,
    champion_index=SubmissionIndex(0),
    set_version=SetVersion(1),
    seed_block=BlockNumber(SEED_BLOCK),
    deadline=TASK.deadline,
)


def submitted(attempt: int = 0) -> events.TaskSubmitted:
    return events.TaskSubmitted(
        task_id=TASK.task_id,
        attempt=Attempt(attempt),
        performer=PERFORMER,
        aggregator=POSTER,
        evaluation_hash=ZERO32,
        bitmap=0b11,
        signed_stake=Wei(2),
        settlement=1,
        proof_of_task="bafk",
    )


def rejected(attempt: int = 0) -> events.TaskRejected:
    return events.TaskRejected(TASK.task_id, Attempt(attempt), PERFORMER, ZERO32, bitmap=0b110)


def settled(outcome: Outcome = Outcome.IMPROVED) -> events.SubmissionSettled:
    scores = {name: Micro(0) for name in ("champion_score", "challenger_score", "gain_lower_bound")}
    return events.SubmissionSettled(**PLACE, task_id=TASK.task_id, outcome=outcome, **scores)


def see(*facts: Any) -> list[Seen]:
    """Wrap events as `Seen` entries, one second apart and each in its own transaction."""
    return [Seen(fact, 1_000 * time, derive_bytes(32, "transaction", time)) for time, fact in enumerate(facts)]


def read(*facts: Any, **situation: Any) -> list[str]:
    return [step.text for step in build_timeline(see(*facts), Situation(**{"stakes": STAKES} | situation))]


def test_settled_submission_has_every_stage_from_chain_events_alone() -> None:
    assert read(COMMITTED, REVEALED, OPENED, submitted(), settled()) == [
        "committed",
        "revealed",
        "queued",
        f"waiting for seed block {SEED_BLOCK}",
        "evaluating (attempt 0)",
        "attested 2 of 3 (66.6 % of the stake)",
        "certified",
        "posted",
        "settled: IMPROVED",
    ]


def test_task_opened_at_the_reveal_skips_the_queued_stage() -> None:
    steps = build_timeline([Seen(REVEALED, 5, b"one"), Seen(OPENED, 5, b"one")])
    assert [step.stage for step in steps] == [Stage.REVEALED, Stage.WAITING_FOR_SEED]


def test_queued_submission_shows_how_many_are_ahead() -> None:
    assert read(COMMITTED, REVEALED, ahead=2)[-1] == "queued (2 ahead)"


def test_evaluation_stage_starts_once_the_head_passes_the_seed_block() -> None:
    assert read(REVEALED, OPENED, head=SEED_BLOCK - 1)[-1] == f"waiting for seed block {SEED_BLOCK}"
    assert read(REVEALED, OPENED, head=SEED_BLOCK)[-1] == "evaluating (attempt 0)"


def test_voting_stage_counts_operators_once_and_shows_performer_and_time() -> None:
    proposal = build_proposal(TASK)
    signature = BlsSignature(bytes(96))
    votes = [build_attestation(vote_on(proposal), one.operator_id, signature) for one in (*OPERATORS[:2], OPERATORS[0])]
    evaluating, attested = build_timeline(see(REVEALED, OPENED, proposal, *votes), Situation(stakes=STAKES))[-2:]
    assert evaluating == Step(Stage.EVALUATING, "evaluating (attempt 0)", actor=PERFORMER)
    assert attested == Step(Stage.ATTESTED, "attested 2 of 3 (66.6 % of the stake)", 3_000)


def test_rejected_evaluation_shows_the_reason_and_moves_to_the_next_attempt() -> None:
    vote = build_attestation(
        vote_on(build_proposal(TASK), approved=False), OPERATORS[1].operator_id, BlsSignature(bytes(96))
    )
    steps = build_timeline(see(REVEALED, OPENED, vote, rejected()), Situation(stakes=STAKES))
    assert [(step.text, step.reason) for step in steps[-4:]] == [
        ("rejected by 2 of 3", "score_mismatch"),
        ("rejection certified", ""),
        ("rejection posted", ""),
        ("evaluating (attempt 1)", ""),
    ]
    assert steps[-1].since_ms == 3_000


@pytest.mark.parametrize(("approved", "reason"), [(True, ""), (False, "score_mismatch")])
def test_split_vote_shows_the_larger_group_and_its_rejection_reason(approved: bool, reason: str) -> None:
    verdicts = [True, approved, False]  # three operators, in voting order
    votes = [
        build_attestation(vote_on(build_proposal(TASK), approved=one), operator.operator_id, BlsSignature(bytes(96)))
        for one, operator in zip(verdicts, OPERATORS, strict=True)
    ]
    step = build_timeline(see(REVEALED, OPENED, *votes), Situation(stakes=STAKES))[-1]
    verb = "attested" if approved else "rejected by"
    assert (step.text, step.reason) == (f"{verb} 2 of 3 (66.6 % of the stake)", reason)


@pytest.mark.parametrize(("approved", "text"), [(True, "certified"), (False, "rejection certified")])
def test_unposted_certificate_shows_as_certified(approved: bool, text: str) -> None:
    certificate = CertificateIssued(build_proposal(TASK), approved, SetVersion(1), 0b11, BlsSignature(bytes(96)))
    assert build_timeline(see(REVEALED, OPENED, certificate))[-1] == Step(Stage.CERTIFIED, text, 2_000)


def test_posted_verdict_names_the_performer_and_the_poster() -> None:
    steps = build_timeline(see(REVEALED, OPENED, submitted()))
    assert [step.actor for step in steps if step.actor] == [PERFORMER, POSTER]


def test_stalled_attempt_keeps_its_reason_and_is_retried() -> None:
    stalled = TaskStalled(TASK.task_id, Attempt(0), "quorum_unreachable")
    steps = build_timeline(see(REVEALED, OPENED, build_proposal(TASK), stalled))
    assert [(step.text, step.reason) for step in steps[-3:]] == [
        (f"waiting for seed block {SEED_BLOCK}", ""),
        ("evaluating (attempt 0)", "quorum_unreachable"),
        ("evaluating (attempt 1)", ""),
    ]
    posted_after_all = build_timeline(see(REVEALED, OPENED, stalled, submitted()))
    assert {step.reason for step in posted_after_all} == {""}


def test_expired_task_shows_as_queued_until_it_reopens() -> None:
    reopened = events.SubmissionReopened(**PLACE)
    facts = [REVEALED, OPENED, events.TaskExpired(TASK.task_id), reopened]
    assert read(*facts)[-2:] == [f"waiting for seed block {SEED_BLOCK}", "queued (0 ahead)"]
    again = events.TaskOpened(**{**vars(OPENED), "task_id": build_task(name="again").task_id, "opening": 1})
    assert read(*facts, again)[-2:] == ["queued", f"waiting for seed block {SEED_BLOCK}"]


def test_task_expired_after_its_seed_block_no_longer_shows_as_evaluating() -> None:
    expired = events.TaskExpired(TASK.task_id)
    assert read(REVEALED, OPENED, expired, head=SEED_BLOCK)[-1] == f"waiting for seed block {SEED_BLOCK}"
    assert read(REVEALED, OPENED, rejected(), expired)[-1] == "rejection posted"


def test_queued_submission_settles_when_the_project_ends() -> None:
    assert read(REVEALED, settled(Outcome.CANCELLED)) == ["revealed", "settled: CANCELLED"]


def test_timeline_starts_at_the_first_event_seen() -> None:
    assert read(OPENED) == [f"waiting for seed block {SEED_BLOCK}"]


def test_unrevealed_submission_goes_from_committed_to_settled() -> None:
    assert read(COMMITTED, settled(Outcome.UNREVEALED)) == ["committed", "settled: UNREVEALED"]


def test_votes_of_an_unknown_set_are_counted_without_stake_shares() -> None:
    assert "attested 2" in read(REVEALED, OPENED, submitted(), stakes={})


def test_message_for_another_task_changes_nothing() -> None:
    other = build_proposal(build_task(name="other"))
    assert read(REVEALED, OPENED, other) == read(REVEALED, OPENED)
    assert OperatorId(PERFORMER) not in {step.actor for step in build_timeline(see(REVEALED, OPENED, other))}
