"""Tests for the aggregator's state machine, which turns proposals and votes into certificates."""

from dataclasses import replace

import pytest

from tests.kit.aggregation.votes import (
    FIRST_BLOCK,
    RULES,
    abstain,
    attest,
    build_proposal,
    drive,
    fake_attestation,
    propose,
    read,
    vote_on,
)
from tests.kit.chain.tasks import ATTEMPT_BLOCKS, DEADLINE, SEED_BLOCK, build_operators, build_task
from tests.kit.derived import derive_bytes
from zarathustra.core.aggregation.changes import AttestationAccepted, SignaturesVerified, TaskRead
from zarathustra.core.aggregation.effects import Fault, OperatorBlamed, ReportStall
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.rules import (
    MAX_ATTEMPTS_AHEAD,
    MAX_ATTEMPTS_KEPT,
    MAX_EVALUATIONS_PER_ATTEMPT,
    MAX_VOTES_PER_OPERATOR,
    may_certify,
)
from zarathustra.core.outcomes import Code
from zarathustra.core.quorum import is_approved
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus, attempt_end
from zarathustra.core.types import MAX_OPERATORS, Attempt, BlockNumber, EcdsaSignature
from zarathustra.core.vote import Vote
from zarathustra.wire.aggregation import decode_state, encode_state

THREE = build_operators(10, 10, 10)
TASK = build_task()
PROPOSAL = build_proposal(TASK)
APPROVE = vote_on(PROPOSAL)
REJECT = vote_on(PROPOSAL, approved=False)
BEGUN = [read(TASK, THREE), propose(PROPOSAL)]


def test_unanimous_approval_is_certified_immediately() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])

    (certificate,) = driven.certificates
    assert certificate.bitmap == 0b111
    assert certificate.proposal == PROPOSAL
    assert certificate.vote == APPROVE
    assert certificate.set_version == 1


def test_quorum_with_a_missing_vote_waits_for_the_collection_window() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:2])])
    assert driven.certificates == []
    assert len(driven.verified) == 1  # verified immediately, so that a forged signature cannot start the wait

    drive([read(TASK, THREE, block=FIRST_BLOCK + RULES.collect_blocks - 1)], driven=driven)
    assert driven.certificates == []

    drive([read(TASK, THREE, block=FIRST_BLOCK + RULES.collect_blocks)], driven=driven)
    assert [one.bitmap for one in driven.certificates] == [0b011]


def test_operator_that_voted_only_in_the_next_attempt_is_still_awaited() -> None:
    early = attest(vote_on(build_proposal(TASK, attempt=1)), THREE.operators[2:])
    assert drive([*BEGUN, *early, *attest(APPROVE, THREE.operators[:2])]).certificates == []


def test_late_vote_within_the_collection_window_is_in_the_certificate() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:2])])
    drive([read(TASK, THREE, block=FIRST_BLOCK + 1), *attest(APPROVE, THREE.operators[2:])], driven=driven)

    assert [one.bitmap for one in driven.certificates] == [0b111]


def test_certificate_is_issued_at_once_if_the_last_operator_abstains() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:2]), *abstain(APPROVE, THREE.operators[2:])])

    assert [one.bitmap for one in driven.certificates] == [0b011]


def test_collection_window_near_the_deadline_leaves_time_to_post() -> None:
    last = read(build_task(attempt=2, attempt_start=DEADLINE - ATTEMPT_BLOCKS), THREE, block=DEADLINE - 2)
    proposal = build_proposal(TASK, attempt=2)

    driven = drive([last, propose(proposal), *attest(vote_on(proposal), THREE.operators[:2])])

    assert len(driven.certificates) == 1


def test_stake_exactly_at_the_quorum_is_not_enough() -> None:
    operators = build_operators(66, 34)
    driven = drive([read(TASK, operators), propose(PROPOSAL), *attest(APPROVE, operators.operators[:1])])
    drive([read(TASK, operators, block=FIRST_BLOCK + 10)], driven=driven)

    assert not is_approved(signed=66, total=100, quorum_bps=6_600)
    assert driven.certificates == []


def test_blocking_minority_can_certify_an_unfinished_evaluation() -> None:
    given_up = replace(PROPOSAL, evaluation=replace(PROPOSAL.evaluation, code=Code.UNFINISHED))
    for proposal, count in ((given_up, 1), (PROPOSAL, 0)):
        operators = build_operators(34, 66)
        votes = attest(vote_on(proposal), operators.operators[:1])
        driven = drive([read(TASK, operators), propose(proposal), *votes])
        drive([read(TASK, operators, block=FIRST_BLOCK + 10)], driven=driven)
        assert len(driven.certificates) == count


def test_votes_after_settlement_are_not_verified() -> None:
    settled = read(build_task(status=TaskStatus.SETTLED), THREE, block=FIRST_BLOCK + 1)
    driven = drive([*BEGUN, settled, *attest(APPROVE, THREE.operators)])
    assert (driven.verified, driven.certificates) == ([], [])


def test_first_proposal_is_kept_if_the_performer_signs_it_again() -> None:
    """Otherwise each new signature would produce another certificate."""
    anew = replace(PROPOSAL, performer_signature=EcdsaSignature(bytes(65)))
    driven = drive([*BEGUN, propose(anew)])
    assert list(driven.state.evaluations.values()) == [PROPOSAL]


def test_duplicate_attestation_counts_once() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:1]) * 3])
    drive([read(TASK, THREE, block=FIRST_BLOCK + 10)], driven=driven)

    assert driven.certificates == []
    assert driven.verified == []


def test_bad_signature_is_excluded_and_its_operator_is_blamed() -> None:
    driven = drive(
        [*BEGUN, *attest(APPROVE, THREE.operators[2:], is_good=False), *attest(APPROVE, THREE.operators[:2])]
    )

    assert [one.bitmap for one in driven.certificates] == [0b011]
    assert driven.of(OperatorBlamed) == [
        OperatorBlamed(TASK.task_id, Attempt(0), THREE.operators[2].operator_id, Fault.BAD_SIGNATURE)
    ]


def test_no_certificate_is_issued_if_the_deciding_signature_is_bad() -> None:
    votes = [*attest(APPROVE, THREE.operators[:1]), *attest(APPROVE, THREE.operators[1:2], is_good=False)]
    driven = drive([*BEGUN, *votes])
    drive([read(TASK, THREE, block=FIRST_BLOCK + 10)], driven=driven)

    assert driven.certificates == []


def test_signatures_are_not_verified_below_the_quorum() -> None:
    assert drive([*BEGUN, *attest(APPROVE, THREE.operators[:1])]).verified == []


def test_votes_on_an_unknown_evaluation_are_not_verified() -> None:
    driven = drive([read(TASK, THREE), *attest(APPROVE, THREE.operators)])
    assert driven.verified == []

    drive([propose(PROPOSAL)], driven=driven)
    assert [one.bitmap for one in driven.certificates] == [0b111]


def test_each_signature_is_verified_once_when_two_votes_are_pending() -> None:
    other = build_proposal(TASK, input_name="the other branch")
    early = read(TASK, THREE, block=SEED_BLOCK - 1)
    votes = [*attest(APPROVE, THREE.operators), *attest(vote_on(other), THREE.operators)]

    driven = drive([early, propose(PROPOSAL), propose(other), *votes, read(TASK, THREE)])

    assert [len(batch) for batch in driven.verified] == [3, 3]
    assert len(driven.certificates) == 2


def test_second_signature_for_a_vote_is_ignored_and_its_operator_is_blamed() -> None:
    operator = THREE.operators[0]
    driven = drive([*BEGUN, *attest(APPROVE, [operator]), *attest(APPROVE, [operator], is_good=False)])
    drive(attest(APPROVE, THREE.operators[1:]), driven=driven)

    assert OperatorBlamed(TASK.task_id, Attempt(0), operator.operator_id, Fault.TWO_SIGNATURES) in driven.effects
    assert [one.bitmap for one in driven.certificates] == [0b111]


def test_operator_that_approves_and_rejects_counts_for_neither() -> None:
    byzantine = THREE.operators[0]
    driven = drive([*BEGUN, *attest(APPROVE, [byzantine]), *attest(REJECT, [byzantine])])
    drive([*attest(APPROVE, THREE.operators[1:2]), read(TASK, THREE, block=FIRST_BLOCK + 10)], driven=driven)

    assert driven.certificates == []
    assert driven.of(OperatorBlamed) == [
        OperatorBlamed(TASK.task_id, Attempt(0), byzantine.operator_id, Fault.CONFLICTING_VOTES)
    ]


def test_approving_two_evaluations_of_one_input_is_a_conflict() -> None:
    other = build_proposal(TASK, score=7)
    driven = drive([*BEGUN, propose(other), *attest(APPROVE, THREE.operators[:2])])
    drive(attest(vote_on(other), THREE.operators[:1]), driven=driven)
    drive([read(TASK, THREE, block=FIRST_BLOCK + 10)], driven=driven)

    assert driven.certificates == []
    assert [effect.fault for effect in driven.of(OperatorBlamed)] == [Fault.CONFLICTING_VOTES]


def test_conflict_is_detected_despite_a_vote_on_another_input() -> None:
    other = build_proposal(TASK, input_name="the other branch")
    culprit = THREE.operators[:1]
    votes = [*attest(vote_on(other), culprit), *attest(APPROVE, culprit), *attest(REJECT, culprit)]
    driven = drive([*BEGUN, propose(other), *votes])
    assert [effect.fault for effect in driven.of(OperatorBlamed)] == [Fault.CONFLICTING_VOTES]


def test_two_unanimously_rejected_evaluations_are_both_certified() -> None:
    other = build_proposal(TASK, score=7)
    votes = [*attest(REJECT, THREE.operators), *attest(vote_on(other, approved=False), THREE.operators)]
    driven = drive([*BEGUN, propose(other), *votes])
    assert driven.of(OperatorBlamed) == []
    assert [one.vote.approved for one in driven.certificates] == [False, False]


def test_no_operator_is_blamed_for_approvals_across_a_seed_block_reorg() -> None:
    other = build_proposal(TASK, input_name="the other branch")
    driven = drive([*BEGUN, propose(other), *attest(vote_on(other), THREE.operators)])
    drive(attest(APPROVE, THREE.operators), driven=driven)

    assert driven.of(OperatorBlamed) == []
    assert {one.vote for one in driven.certificates} == {APPROVE, vote_on(other)}


def test_two_of_three_rejections_produce_a_rejection_certificate() -> None:
    driven = drive([*BEGUN, *attest(REJECT, THREE.operators[:2]), *attest(APPROVE, THREE.operators[2:])])

    assert [(one.vote.approved, one.bitmap) for one in driven.certificates] == [(False, 0b011)]


@pytest.mark.parametrize(("vote", "count"), [(REJECT, 0), (APPROVE, 1)], ids=["rejection", "approval"])
def test_only_an_approval_is_certified_for_a_past_attempt(vote: Vote, count: int) -> None:
    later = read(TASK, THREE, block=SEED_BLOCK + ATTEMPT_BLOCKS)
    driven = drive([later, propose(PROPOSAL), *attest(vote, THREE.operators)])

    assert len(driven.certificates) == count


def test_certificate_is_reissued_later_if_the_task_is_still_open() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])

    drive([read(TASK, THREE, block=FIRST_BLOCK + RULES.reissue_blocks - 1)], driven=driven)
    assert len(driven.certificates) == 1

    drive([read(TASK, THREE, block=FIRST_BLOCK + RULES.reissue_blocks)], driven=driven)
    assert len(driven.certificates) == 2
    assert driven.certificates[0] == driven.certificates[1]


def test_reissued_certificate_does_not_wait_for_the_missing_operator() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:2])])
    issued = FIRST_BLOCK + RULES.collect_blocks
    drive([read(TASK, THREE, block=issued), read(TASK, THREE, block=issued + RULES.reissue_blocks)], driven=driven)

    assert [one.bitmap for one in driven.certificates] == [0b011, 0b011]


def test_settled_task_issues_nothing_more_and_is_eventually_dropped() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])
    settled = build_task(status=TaskStatus.SETTLED)

    drive([read(settled, THREE, block=120), read(settled, THREE, block=120 + RULES.forget_blocks - 1)], driven=driven)
    assert driven.state is not None
    assert len(driven.certificates) == 1

    drive([read(settled, THREE, block=120 + RULES.forget_blocks)], driven=driven)
    assert driven.state is None


def test_certificate_is_reissued_after_a_reorg_removes_the_settlement() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])
    drive([read(build_task(status=TaskStatus.SETTLED), THREE, block=110)], driven=driven)
    drive([read(TASK, THREE, block=FIRST_BLOCK + RULES.reissue_blocks)], driven=driven)

    assert len(driven.certificates) == 2


def test_record_of_a_final_or_unknown_task_is_not_stored() -> None:
    final = read(build_task(status=TaskStatus.EXPIRED), THREE)

    assert drive([final, propose(PROPOSAL), *attest(APPROVE, THREE.operators)]).state is None
    assert drive(attest(APPROVE, THREE.operators)).state is None


def test_unreachable_quorum_is_reported_as_a_stall_once() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:1]), *abstain(APPROVE, THREE.operators[1:])])
    drive([read(TASK, THREE, block=FIRST_BLOCK + 1)], driven=driven)

    assert driven.effects == [ReportStall(TASK.task_id, Attempt(0), Reason.QUORUM_UNREACHABLE)]


def test_invalid_or_next_attempt_votes_do_not_keep_the_quorum_reachable() -> None:
    first, second, third = ([one] for one in THREE.operators)
    stalled = [ReportStall(TASK.task_id, Attempt(0), Reason.QUORUM_UNREACHABLE)]
    early = attest(vote_on(build_proposal(TASK, attempt=1)), [*first, *second])
    of_the_next = drive([*BEGUN, *early, *attest(APPROVE, first), *attest(REJECT, second), *abstain(APPROVE, third)])
    assert of_the_next.of(ReportStall) == stalled
    contradicting = [*attest(REJECT, first), *attest(APPROVE, [*first, *second])]
    forged = [*attest(APPROVE, first, is_good=False), *attest(APPROVE, second)]
    for said in (contradicting, forged):
        assert drive([*BEGUN, *said, *abstain(APPROVE, third)]).of(ReportStall) == stalled


def test_attempt_is_not_stalled_while_one_vote_could_decide_it() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:1]), *abstain(APPROVE, THREE.operators[1:2])])

    assert driven.effects == []


def test_timed_out_attempt_is_reported_as_a_stall() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators[:1])])
    drive([read(TASK, THREE, block=SEED_BLOCK + ATTEMPT_BLOCKS)], driven=driven)

    assert driven.effects == [ReportStall(TASK.task_id, Attempt(0), Reason.QUORUM_UNREACHABLE)]


def test_attempt_ended_by_a_rejection_is_not_a_stall() -> None:
    driven = drive([*BEGUN, *attest(REJECT, THREE.operators[:1])])
    drive([read(build_task(attempt=1, attempt_start=110), THREE, block=111)], driven=driven)

    assert driven.effects == []


def test_votes_are_moved_and_reverified_when_a_reorg_replaces_the_set() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])
    smaller = build_operators(10, 10, version=2)
    moved = build_task(set_version=2)

    drive([read(moved, smaller, block=FIRST_BLOCK + 1)], driven=driven)

    assert [(one.set_version, one.bitmap) for one in driven.certificates] == [(1, 0b111), (2, 0b011)]
    members = tuple(operator.operator_id for operator in smaller.operators)
    assert driven.verified[-1] == members
    assert tuple(driven.state.ballots[APPROVE].signatures) == members


def test_operator_set_of_the_wrong_version_is_rejected() -> None:
    with pytest.raises(ValueError, match="not the task's set"):
        TaskRead(build_task(set_version=2), THREE, BlockNumber(1))


def test_state_of_a_flooded_task_stays_below_half_the_record_size_limit() -> None:
    """Even if all 128 operators collude, including performers, the state must fit in one changelog record."""
    operators = build_operators(*[1] * MAX_OPERATORS)
    head = 200
    far = build_task(attempt=head, attempt_start=SEED_BLOCK)
    changes = [read(far, operators)]
    for attempt in range(head + MAX_ATTEMPTS_AHEAD + 5):
        changes += [propose(build_proposal(TASK, attempt=attempt, score=score)) for score in range(8)]
    driven = drive(changes)
    without_votes = len(encode_state(driven.state))
    one = operators.operators[0]
    for attempt in range(head + MAX_ATTEMPTS_AHEAD + 5):
        drive(
            attest(Vote(TASK.task_id, Attempt(attempt), derive_bytes(32, attempt), approved=True), [one]), driven=driven
        )

    state = driven.state
    assert len(state.evaluations) == MAX_ATTEMPTS_KEPT * MAX_EVALUATIONS_PER_ATTEMPT
    assert len(state.ballots) == MAX_VOTES_PER_OPERATOR
    assert max(vote.attempt for vote in state.ballots) == head + MAX_ATTEMPTS_AHEAD

    one_operators_votes = len(encode_state(driven.state)) - without_votes
    assert without_votes + MAX_OPERATORS * one_operators_votes < 512 * 1024


def test_proposals_for_far_future_attempts_do_not_evict_the_current_one() -> None:
    """Otherwise the performers of later attempts could block every certificate."""
    first = MAX_ATTEMPTS_AHEAD + 1
    far = [propose(build_proposal(TASK, attempt=first + number)) for number in range(MAX_ATTEMPTS_KEPT)]
    assert len(drive([*BEGUN, *far, *attest(APPROVE, THREE.operators)]).certificates) == 1


def test_only_abstentions_of_the_current_and_next_attempts_are_kept() -> None:
    votes = [Vote(TASK.task_id, Attempt(number), bytes(32), approved=True) for number in range(5)]
    marks = [mark for vote in votes for mark in abstain(vote, THREE.operators[:1])]
    driven = drive([read(TASK, THREE, block=SEED_BLOCK + ATTEMPT_BLOCKS), *marks])
    assert sorted(attempt for attempt, _ in driven.state.abstained) == [1, 2, 3]
    drive([read(TASK, THREE, block=SEED_BLOCK + 2 * ATTEMPT_BLOCKS)], driven=driven)
    assert sorted(attempt for attempt, _ in driven.state.abstained) == [2, 3]


def test_operator_that_votes_too_often_evicts_only_its_own_oldest_votes() -> None:
    names = sorted(derive_bytes(32, "invented", number) for number in range(MAX_VOTES_PER_OPERATOR + 2))
    votes = [Vote(TASK.task_id, Attempt(0), name, approved=True) for name in names]
    loud, quiet = THREE.operators[:2]
    driven = drive([read(TASK, THREE), *attest(votes[0], [quiet])])
    drive([change for vote in votes for change in attest(vote, [loud])], driven=driven)

    held = {vote: set(ballot.signatures) for vote, ballot in driven.state.ballots.items()}
    assert held == {votes[0]: {quiet.operator_id}} | {vote: {loud.operator_id} for vote in votes[2:]}


def test_verification_result_for_dropped_votes_changes_nothing() -> None:
    state = drive(BEGUN).state
    answer = SignaturesVerified(APPROVE, frozenset({THREE.operators[0].operator_id}), frozenset())
    assert fold(state, answer, RULES).state == state


def test_only_a_rejection_is_issued_early_near_the_end_of_an_attempt() -> None:
    """An approval can still be posted in later attempts."""
    late = read(TASK, THREE, block=attempt_end(TASK, Attempt(0)) - 1)
    numbers = [
        len(drive([late, propose(PROPOSAL), *attest(vote, THREE.operators[:2])]).certificates)
        for vote in (REJECT, APPROVE)
    ]
    assert numbers == [1, 0]


def test_blocking_minority_of_rejections_produces_a_rejection_certificate() -> None:
    operators = build_operators(34, 66)
    driven = drive([read(TASK, operators), propose(PROPOSAL), *attest(REJECT, operators.operators[:1])])
    drive([read(TASK, operators, block=FIRST_BLOCK + RULES.collect_blocks)], driven=driven)
    assert [(one.vote.approved, one.bitmap) for one in driven.certificates] == [(False, 0b01)]


def test_attempt_that_ends_with_a_certificate_is_not_a_stall() -> None:
    driven = drive([*BEGUN, *attest(APPROVE, THREE.operators)])
    drive([read(TASK, THREE, block=SEED_BLOCK + ATTEMPT_BLOCKS)], driven=driven)
    assert driven.of(ReportStall) == []


@pytest.mark.parametrize("attempt", [0, 2])
def test_proposal_without_votes_is_reported_as_a_stall_when_its_attempt_ends(attempt: int) -> None:
    """This includes the last attempt, which ends at the task's deadline."""
    end = SEED_BLOCK + (attempt + 1) * ATTEMPT_BLOCKS
    driven = drive([read(TASK, THREE, block=end - 1), propose(build_proposal(TASK, attempt=attempt))])
    assert driven.effects == []
    drive([read(TASK, THREE, block=end)], driven=driven)
    assert driven.effects == [ReportStall(TASK.task_id, Attempt(attempt), Reason.QUORUM_UNREACHABLE)]


def test_abstentions_for_the_next_attempt_are_not_a_stall_before_it_begins() -> None:
    following = build_proposal(TASK, attempt=1)
    driven = drive([read(TASK, THREE), propose(following), *abstain(vote_on(following), THREE.operators)])
    assert driven.effects == []


def test_may_certify_is_false_for_a_closed_or_unstarted_task() -> None:
    assert may_certify(TASK, APPROVE, BlockNumber(FIRST_BLOCK))
    assert not may_certify(TASK, APPROVE, BlockNumber(SEED_BLOCK - 1))
    assert not may_certify(TASK, APPROVE, BlockNumber(DEADLINE + 1))
    assert not may_certify(build_task(status=TaskStatus.SETTLED), APPROVE, BlockNumber(FIRST_BLOCK))


def test_state_round_trips_to_the_same_value_and_bytes() -> None:
    driven = drive(
        [
            *BEGUN,
            *attest(APPROVE, THREE.operators[:2]),
            *abstain(APPROVE, THREE.operators[2:]),
            *attest(REJECT, THREE.operators[2:], is_good=False),
            read(build_task(status=TaskStatus.SETTLED), THREE, block=130),
        ]
    )

    data = encode_state(driven.state)

    assert replace(decode_state(data), operators=driven.state.operators) == driven.state
    assert encode_state(decode_state(data)) == data


def test_attestation_from_a_non_operator_is_dropped() -> None:
    stranger = fake_attestation(APPROVE, build_operators(1, 1, 1, 1).operators[3])
    driven = drive([*BEGUN, AttestationAccepted(stranger)])

    assert driven.state.ballots == {}


def test_certificate_lists_signers_in_slot_order() -> None:
    driven = drive([*BEGUN, *reversed(attest(APPROVE, THREE.operators))])

    assert [[signer.slot for signer in one.signers] for one in driven.certificates] == [[0, 1, 2]]
