"""Tests for when the aggregator's state machine reports conflicting votes as slashing evidence."""

from dataclasses import replace

import pytest

from tests.kit.aggregation.votes import (
    FIRST_BLOCK,
    RULES,
    Driven,
    attest,
    build_proposal,
    drive,
    fake_signature,
    propose,
    read,
    vote_on,
)
from tests.kit.chain.tasks import build_operators, build_task
from zarathustra.core.aggregation.effects import ReportConflict
from zarathustra.core.aggregation.proofs import is_punishable
from zarathustra.core.messages import CastVote, ConflictFound, EvaluationProposed
from zarathustra.core.task import TaskStatus
from zarathustra.core.vote import Vote
from zarathustra.wire.aggregation import decode_state, encode_state

THREE = build_operators(10, 10, 10)
TASK = build_task()
PROPOSAL, OTHER = build_proposal(TASK), build_proposal(TASK, score=7)
APPROVE, REJECT = vote_on(PROPOSAL), vote_on(PROPOSAL, approved=False)
CULPRIT = THREE.operators[0]
BEGUN = [read(TASK, THREE), propose(PROPOSAL), propose(OTHER)]


def list_found(driven: Driven) -> list[ConflictFound]:
    return [effect.found for effect in driven.effects if isinstance(effect, ReportConflict)]


def cast(proposal: EvaluationProposed, *, approved: bool = True) -> CastVote:
    """Return the misbehaving operator's signed vote on a proposal, in the form used as evidence."""
    signature = fake_signature(vote_on(proposal, approved=approved), CULPRIT.operator_id)
    return CastVote(proposal.evaluation, approved, signature)


# ---- conflicts that are reported


def test_approving_and_rejecting_one_evaluation_reports_both_signed_votes() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT]), *attest(REJECT, [CULPRIT])])

    (found,) = list_found(driven)
    assert found.operator == CULPRIT.operator_id
    assert {found.first, found.second} == {cast(PROPOSAL), cast(PROPOSAL, approved=False)}


def test_approving_two_evaluations_reports_both_signed_votes() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT]), *attest(vote_on(OTHER), [CULPRIT])])

    (found,) = list_found(driven)
    assert {found.first, found.second} == {cast(PROPOSAL), cast(OTHER)}


def test_conflict_is_reported_when_the_evaluation_arrives_after_the_votes() -> None:
    driven = drive([read(TASK, THREE), *attest(APPROVE, [CULPRIT]), *attest(REJECT, [CULPRIT])])
    assert list_found(driven) == []
    assert driven.verified == []  # the evidence is incomplete without the evaluation

    drive([propose(PROPOSAL)], driven=driven)
    assert len(list_found(driven)) == 1


def test_conflict_in_a_settled_task_is_reported_until_the_task_is_dropped() -> None:
    settled = build_task(status=TaskStatus.SETTLED)
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT]), read(settled, THREE, block=FIRST_BLOCK + 1)])
    drive(attest(REJECT, [CULPRIT]), driven=driven)
    assert len(list_found(driven)) == 1

    drive([read(settled, THREE, block=FIRST_BLOCK + 1 + RULES.forget_blocks)], driven=driven)
    assert driven.state is None


def test_two_equivocating_operators_are_both_reported() -> None:
    both = THREE.operators[:2]
    driven = drive([*BEGUN, *attest(APPROVE, both), *attest(REJECT, both)])
    assert [found.operator for found in list_found(driven)] == [one.operator_id for one in both]


# ---- each conflict is reported once


def test_three_conflicting_votes_with_duplicates_are_reported_once() -> None:
    votes = [*attest(APPROVE, [CULPRIT]), *attest(REJECT, [CULPRIT]), *attest(vote_on(OTHER), [CULPRIT])]
    driven = drive([*BEGUN, *votes, *votes, read(TASK, THREE, block=FIRST_BLOCK + 30)])
    assert len(list_found(driven)) == 1


def test_conflict_is_not_reported_again_after_reloading_the_state() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT]), *attest(REJECT, [CULPRIT])])
    driven.state = decode_state(encode_state(driven.state))
    drive([read(TASK, THREE, block=FIRST_BLOCK + 1), *attest(vote_on(OTHER), [CULPRIT])], driven=driven)
    assert len(list_found(driven)) == 1


def test_conflict_is_reported_again_after_a_crash_before_saving() -> None:
    """The loop saves state after performing effects, so a crash replays the input on the earlier state."""
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT])])
    saved = driven.state
    drive(attest(REJECT, [CULPRIT]), driven=driven)
    again = drive(attest(REJECT, [CULPRIT]), driven=Driven(state=saved))
    assert list_found(again) == list_found(driven)


# ---- votes that are not evidence


BRANCH, LATER = build_proposal(TASK, input_name="the other branch"), build_proposal(TASK, attempt=1)


@pytest.mark.parametrize(
    "votes",
    [
        [APPROVE, vote_on(BRANCH)],
        [APPROVE, vote_on(LATER)],
        [REJECT, vote_on(OTHER, approved=False)],
        [APPROVE, vote_on(OTHER, approved=False)],
    ],
    ids=["seed block reorganised", "two attempts", "rejects two evaluations", "approves one and rejects the other"],
)
def test_consistent_votes_are_not_reported(votes: list[Vote]) -> None:
    cast_votes = [change for vote in votes for change in attest(vote, [CULPRIT])]
    assert list_found(drive([*BEGUN, propose(BRANCH), propose(LATER), *cast_votes])) == []


def test_equivocation_on_both_branches_is_reported_for_each_input() -> None:
    votes = [vote for one in (PROPOSAL, BRANCH) for vote in (vote_on(one), vote_on(one, approved=False))]
    driven = drive([*BEGUN, propose(BRANCH), *(change for vote in votes for change in attest(vote, [CULPRIT]))])
    assert {found.first.evaluation.input_hash for found in list_found(driven)} == {
        PROPOSAL.evaluation.input_hash,
        BRANCH.evaluation.input_hash,
    }


def test_bad_signature_stops_the_report_and_further_verification() -> None:
    votes = [*attest(REJECT, [CULPRIT], is_good=False), *attest(APPROVE, [CULPRIT])]
    driven = drive([*BEGUN, *votes])
    assert list_found(driven) == []
    assert driven.verified == [(CULPRIT.operator_id,)]


def test_conflict_in_a_reorged_task_is_not_reported_until_the_task_returns() -> None:
    gone = replace(TASK, status=TaskStatus.NONE)
    driven = drive([*BEGUN, *attest(APPROVE, [CULPRIT]), read(gone, THREE, block=FIRST_BLOCK + 1)])
    drive(attest(REJECT, [CULPRIT]), driven=driven)
    assert list_found(driven) == []

    drive([read(TASK, THREE, block=FIRST_BLOCK + 2)], driven=driven)
    assert len(list_found(driven)) == 1


def test_only_the_offenders_signatures_are_verified() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:1]), *attest(REJECT, THREE.operators[:1])])
    drive(attest(APPROVE, THREE.operators[1:2]), driven=driven)
    assert set(driven.verified) == {(CULPRIT.operator_id,)}


# ---- checks before filing


def test_conflict_is_punishable_if_both_votes_are_on_the_tasks_input() -> None:
    found = ConflictFound(CULPRIT.operator_id, cast(PROPOSAL), cast(OTHER))
    assert is_punishable(found, PROPOSAL.evaluation.input_hash)


def test_conflict_is_not_punishable_if_either_vote_is_on_another_input() -> None:
    for first, second in ((PROPOSAL, BRANCH), (BRANCH, PROPOSAL), (BRANCH, BRANCH)):
        found = ConflictFound(CULPRIT.operator_id, cast(first), cast(second))
        assert not is_punishable(found, PROPOSAL.evaluation.input_hash)
