"""The aggregator's waiting times, its memory limits, and the conditions for issuing a certificate."""

from dataclasses import dataclass

from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.quorum import is_approved, is_rejected
from zarathustra.core.task import Task, TaskStatus, effective_attempt, next_look
from zarathustra.core.types import BlockNumber, Wei
from zarathustra.core.vote import Vote

# A performer can sign any number of evaluations for its attempt at no cost, so only those with the lowest hashes are
# kept, regardless of arrival order. Flooding therefore harms only the performer's own attempt.
MAX_EVALUATIONS_PER_ATTEMPT = 4
# An operator can vote on any attempt and on made-up evaluations, while an honest one needs one vote per attempt. Votes
# on the latest attempts are kept. With 128 operators, a state stays below half the record size limit (1 MiB).
MAX_VOTES_PER_OPERATOR = 16
MAX_ATTEMPTS_KEPT = 16  # the same limit for evaluations, because performers can collude
# Our node may not have seen the rejection that started the next attempt. Votes on attempts further ahead are dropped.
MAX_ATTEMPTS_AHEAD = 2
POSTING_BLOCKS = 2  # reserved for posting the certificate: signature collection ends this much earlier


@dataclass(frozen=True)
class Rules:
    """An aggregator's waiting times, in blocks. They are local settings and not part of the protocol."""

    collect_blocks: int = 2  # wait for more votes after the quorum: more signed stake earns a larger fee share
    reissue_blocks: int = 20  # reissue the certificate if the task is still open after this long
    forget_blocks: int = 64  # keep a final task's state this long, because a reorg can undo a settlement


def may_certify(task: Task, vote: Vote, block: BlockNumber) -> bool:
    """Return whether the AttestationCenter contract would accept a quorum certificate for `vote` at `block`.

    Only the task's status and timing are checked.

    An approval is valid for any attempt that has begun, a rejection only for the current attempt.
    """
    effective = effective_attempt(task, block)
    if task.status is not TaskStatus.OPEN or effective is None:
        return False
    return vote.attempt <= effective if vote.approved else vote.attempt == effective


def next_read(state: TaskState, rules: Rules) -> BlockNumber:
    """Return the block at which the aggregator should next read an evaluation task from the chain.

    A running task is read at every block. A task that has ended could be reopened by a reorg, so it is read at growing
    intervals until the aggregator drops it.
    """
    if state.final_since is None:
        return BlockNumber(state.block + 1)
    return BlockNumber(min(next_look(state.final_since, state.block), state.final_since + rules.forget_blocks))


def decides(state: TaskState, stake: Wei, *, is_approval: bool) -> bool:
    total, quorum_bps = state.operators.total_stake, state.task.quorum_bps
    if is_approval:
        return is_approved(signed=stake, total=total, quorum_bps=quorum_bps)
    return is_rejected(rejected=stake, total=total, quorum_bps=quorum_bps)
