"""Second step of the aggregation reducer: decide which effects the current state calls for."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from zarathustra.core.aggregation.conflicts import find_conflicting
from zarathustra.core.aggregation.effects import (
    Attester,
    Effect,
    IssueCertificate,
    ReportStall,
    VerifySignatures,
)
from zarathustra.core.aggregation.rules import POSTING_BLOCKS, Rules, decides, may_certify
from zarathustra.core.aggregation.stalls import find_silent, find_stalled
from zarathustra.core.aggregation.state import Ballot, Standing, TaskState, vote_order
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator, attempt_end
from zarathustra.core.types import BlockNumber, Wei
from zarathustra.core.vote import Vote


def decide(state: TaskState, rules: Rules) -> tuple[TaskState, tuple[Effect, ...]]:
    """Decide the aggregator's next actions for a task, and return them with the updated state.

    Stops at the first batch of signatures to verify. The reducer decides again when it receives the result.
    """
    effects: list[Effect] = []
    ballots = dict(state.ballots)
    for tally in _tally_ballots(state):
        ballot, effect = _decide_ballot(state, tally, rules)
        ballots[tally.vote] = ballot
        if effect is not None:
            effects.append(effect)
        if isinstance(effect, VerifySignatures):
            break

    decided = replace(state, ballots=ballots)
    stalled = frozenset(find_stalled(decided)) - state.stalled
    effects += (ReportStall(state.task.task_id, attempt, Reason.QUORUM_UNREACHABLE) for attempt in sorted(stalled))
    return replace(decided, stalled=state.stalled | stalled) if stalled else decided, tuple(effects)


@dataclass(frozen=True)
class _Tally:
    """The signers of one vote with their stakes and keys, excluding double voters and invalid signatures."""

    vote: Vote
    ballot: Ballot
    proposal: EvaluationProposed
    good: tuple[Operator, ...]
    unverified: tuple[Operator, ...]


def _tally_ballots(state: TaskState) -> Iterator[_Tally]:
    """Yield the tally of each vote for which a quorum certificate could be issued now, in a fixed order."""
    conflicting = find_conflicting(state)
    for vote in sorted(state.ballots, key=vote_order):
        ballot = state.ballots[vote]
        proposal = state.evaluations.get((vote.attempt, vote.evaluation_hash))
        if (
            proposal is None
            or not may_certify(state.task, vote, state.block)
            or _awaits_more_votes(state, vote, ballot)
        ):
            continue
        is_approval = _needs_quorum(vote, proposal)
        if not decides(state, state.operators.sum_stakes(ballot.signatures), is_approval=is_approval):
            continue  # the common case: no quorum yet
        members = [
            operator
            for operator in state.operators.operators
            if operator.operator_id in ballot.signatures and (vote.attempt, operator.operator_id) not in conflicting
        ]
        yield _Tally(
            vote,
            ballot,
            proposal,
            good=tuple(_with_verification_status(members, ballot, Standing.GOOD)),
            unverified=tuple(_with_verification_status(members, ballot, Standing.UNVERIFIED)),
        )


def _awaits_more_votes(state: TaskState, vote: Vote, ballot: Ballot) -> bool:
    """Return whether the aggregator is still waiting for more signatures on a vote that already has a quorum."""
    return state.block < (ballot.collect_until or 0) and bool(find_silent(state, vote.attempt))


def _decide_ballot(state: TaskState, tally: _Tally, rules: Rules) -> tuple[Ballot, Effect | None]:
    """Return the next step for one vote: verify its signatures, wait for more, or issue its quorum certificate."""
    ballot = tally.ballot
    if ballot.issued_at is not None and state.block < ballot.issued_at + rules.reissue_blocks:
        return ballot, None
    if not _has_deciding_stake(state, tally, (*tally.good, *tally.unverified)):
        return ballot, None
    if not _has_deciding_stake(state, tally, tally.good):
        return ballot, _request_verification(tally)

    if ballot.issued_at is None and ballot.collect_until is None:
        latest = BlockNumber(_last_useful_block(state, tally.vote) - POSTING_BLOCKS)
        collect_until = min(BlockNumber(state.block + rules.collect_blocks), latest)
        ballot = replace(ballot, collect_until=collect_until)
        if _awaits_more_votes(state, tally.vote, ballot):
            return ballot, None
    if tally.unverified:
        return ballot, _request_verification(tally)

    issue = IssueCertificate(tally.vote, tally.proposal, state.operators.version, _build_signers(tally.good, ballot))
    return replace(ballot, issued_at=state.block, collect_until=None), issue


def _request_verification(tally: _Tally) -> VerifySignatures:
    return VerifySignatures(tally.vote, _build_signers(tally.unverified, tally.ballot))


def _build_signers(operators: Iterable[Operator], ballot: Ballot) -> tuple[Attester, ...]:
    return tuple(
        Attester(
            operator.operator_id,
            operator.slot,
            operator.public_key,
            ballot.signatures[operator.operator_id].signature,
        )
        for operator in operators
    )


def _has_deciding_stake(state: TaskState, tally: _Tally, operators: Iterable[Operator]) -> bool:
    stake = Wei(sum(operator.stake for operator in operators))
    return decides(state, stake, is_approval=_needs_quorum(tally.vote, tally.proposal))


def _needs_quorum(vote: Vote, proposal: EvaluationProposed) -> bool:
    """Return whether a vote needs a full quorum of stake, which is the case for approving a finished evaluation.

    A rejection, or the approval of an UNFINISHED result, needs only enough stake to make a full quorum impossible.
    """
    return vote.approved and proposal.evaluation.code is not Code.UNFINISHED


def _last_useful_block(state: TaskState, vote: Vote) -> BlockNumber:
    return BlockNumber(state.task.deadline - 1) if vote.approved else attempt_end(state.task, vote.attempt)


def _with_verification_status(operators: Iterable[Operator], ballot: Ballot, standing: Standing) -> Iterator[Operator]:
    return (op for op in operators if ballot.signatures[op.operator_id].standing is standing)
