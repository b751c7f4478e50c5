"""Builds slashing evidence from an operator's conflicting votes.

A conflict is provable once both evaluations are known, have the same input, and both signatures are verified. Only
signatures of conflicting votes are verified for this purpose. Each conflict is reported once per operator and input. A
reorg can still change the task's input, so `is_punishable` checks it against the chain when the proof is filed.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import combinations

from zarathustra.core.aggregation.effects import Attester, Effect, ReportConflict, VerifySignatures
from zarathustra.core.aggregation.state import HeldSignature, Standing, TaskState, vote_order
from zarathustra.core.messages import CastVote, ConflictFound
from zarathustra.core.task import Operator, TaskStatus
from zarathustra.core.types import Evaluation
from zarathustra.core.vote import Vote


@dataclass(frozen=True)
class _SignedVote:
    """One operator's signature over one vote, with the vote's evaluation."""

    vote: Vote
    evaluation: Evaluation
    held: HeldSignature


def prove(state: TaskState) -> tuple[TaskState, tuple[Effect, ...]]:
    """Return slashing reports for operators that provably cast conflicting votes.

    Stops at the first unverified signature and asks to verify it.
    """
    if state.task.status is TaskStatus.NONE:
        return state, ()  # the task is not on chain, so nothing can be proven
    if len(state.ballots) < 2:  # the common case: all operators agree
        return state, ()

    reports: list[Effect] = []
    votes = Counter(operator for ballot in state.ballots.values() for operator in ballot.signatures)
    for operator in state.operators.operators:
        if votes[operator.operator_id] < 2:  # the common case, so skip it cheaply
            continue
        for first, second in _list_conflicts(state, operator):
            mark = (operator.operator_id, first.evaluation.input_hash)
            if mark in state.reported:
                continue
            unverified = [cast for cast in (first, second) if cast.held.standing is Standing.UNVERIFIED]
            if unverified:
                return state, (*reports, _request_verification(operator, unverified[0]))
            state = replace(state, reported=state.reported | {mark})
            reports.append(
                ReportConflict(ConflictFound(operator.operator_id, _to_evidence(first), _to_evidence(second)))
            )
    return state, tuple(reports)


def is_punishable(found: ConflictFound, input_hash: bytes) -> bool:
    """Return whether the contract would slash an operator for two conflicting votes.

    `input_hash` is the evaluation task's current input hash on chain.

    Votes on a different input are not an offence: the operator cast them before a reorg changed the task's random seed.
    """
    return found.first.evaluation.input_hash == input_hash == found.second.evaluation.input_hash


def _list_conflicts(state: TaskState, operator: Operator) -> Iterator[tuple[_SignedVote, _SignedVote]]:
    """Yield the pairs of an operator's votes that the contract treats as conflicting, in a fixed order."""
    return (
        (first, second)
        for first, second in combinations(_list_signed_votes(state, operator), 2)
        if _are_conflicting(first, second)
    )


def _list_signed_votes(state: TaskState, operator: Operator) -> list[_SignedVote]:
    """Return the operator's votes on known evaluations, except those whose signature proved invalid."""
    found = []
    for vote in sorted(state.ballots, key=vote_order):
        held = state.ballots[vote].signatures.get(operator.operator_id)
        proposal = state.evaluations.get((vote.attempt, vote.evaluation_hash))
        if held is not None and proposal is not None and held.standing is not Standing.BAD:
            found.append(_SignedVote(vote, proposal.evaluation, held))
    return found


def _are_conflicting(first: _SignedVote, second: _SignedVote) -> bool:
    if first.vote.attempt != second.vote.attempt or first.evaluation.input_hash != second.evaluation.input_hash:
        return False
    if first.vote.evaluation_hash == second.vote.evaluation_hash:
        return first.vote.approved != second.vote.approved
    return first.vote.approved and second.vote.approved


def _request_verification(operator: Operator, cast: _SignedVote) -> VerifySignatures:
    signer = Attester(operator.operator_id, operator.slot, operator.public_key, cast.held.signature)
    return VerifySignatures(cast.vote, (signer,))


def _to_evidence(cast: _SignedVote) -> CastVote:
    return CastVote(cast.evaluation, cast.vote.approved, cast.held.signature)
