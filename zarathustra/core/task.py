"""Evaluation tasks and operator sets as the contracts store them, and the timing of a task's attempts.

A task's blocks, with A = attempt_blocks:

    opened        seed_block           +A               +2A        …       deadline = seed_block + max_attempts × A
      │ seed delay │   attempt 0        │   attempt 1    │                  │ expire
                   (a rejection starts the next attempt at once; otherwise it starts after A blocks)

The deadline is the first block that belongs to no attempt.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property
from itertools import repeat

from zarathustra.core.competition import TaskKind
from zarathustra.core.digests import TaskInput
from zarathustra.core.types import (
    MAX_OPERATORS,
    Attempt,
    BlockNumber,
    BlsPublicKey,
    Bps,
    OperatorId,
    ProjectId,
    Seed,
    SetVersion,
    Slot,
    SubmissionIndex,
    TaskId,
    Wei,
    validate_length,
    validate_range,
)

MAX_ATTEMPT = 255  # Evaluation.attempt is a uint8


class TaskStatus(IntEnum):
    """The state of a task. Append-only, shared with `contracts/src/types`."""

    NONE = 0
    OPEN = 1
    SETTLED = 2
    EXPIRED = 3


@dataclass(frozen=True)
class Task:
    """An evaluation task's on-chain state at one block.

    The stored `attempt` number can be out of date, so use `effective_attempt` to get the current number.
    `is_in_competition` means that the task scores a model on a competition's test set, under the rules of any release.
    """

    task_id: TaskId
    project_id: ProjectId
    submission_index: SubmissionIndex
    status: TaskStatus
    attempt: Attempt
    attempt_start: BlockNumber
    attempt_blocks: int
    max_attempts: int
    seed_block: BlockNumber
    deadline: BlockNumber
    quorum_bps: Bps
    set_version: SetVersion
    input_root: bytes
    input: TaskInput
    is_in_competition: bool = False
    kind: TaskKind = TaskKind.OTHER
    champion_index: SubmissionIndex = field(default=SubmissionIndex(0))  # when the task opened

    def __post_init__(self) -> None:
        validate_length("task_id", self.task_id, 32)
        validate_length("input_root", self.input_root, 32)
        validate_range("attempt_blocks", self.attempt_blocks, 1, 2**32 - 1)

    @property
    def k(self) -> int:
        """The number of earlier tasks that the evaluation allows for.

        It is 0 in every check of a test set. The evaluator then blames the owner if the baseline fails, as it does in a
        project's first task, however often the check has been repeated.
        """
        return 0 if self.kind is TaskKind.CHECK else self.input.k


@dataclass(frozen=True)
class Operator:
    """A member of an operator set, with its index in the set (slot), stake and BLS public key."""

    slot: Slot
    operator_id: OperatorId
    stake: Wei
    public_key: BlsPublicKey

    def __post_init__(self) -> None:
        validate_range("slot", self.slot, 0, MAX_OPERATORS - 1)
        validate_length("operator_id", self.operator_id, 20)
        validate_length("public_key", self.public_key, 48)


@dataclass(frozen=True)
class OperatorSet:
    """An on-chain snapshot of the operators and their stakes, in slot order.

    It is immutable, so it can be cached forever.
    """

    version: SetVersion
    operators: tuple[Operator, ...]

    @cached_property
    def total_stake(self) -> Wei:
        return Wei(sum(operator.stake for operator in self.operators))

    @cached_property
    def stakes(self) -> Mapping[OperatorId, Wei]:
        return {operator.operator_id: operator.stake for operator in self.operators}

    @cached_property
    def _by_id(self) -> Mapping[OperatorId, Operator]:
        return {operator.operator_id: operator for operator in self.operators}

    def find(self, operator_id: OperatorId) -> Operator | None:
        """Return the operator's entry, or None when it is not in this set."""
        return self._by_id.get(operator_id)

    def sum_stakes(self, operators: Iterable[OperatorId]) -> Wei:
        """Return the combined stake of these operators. Non-members count as zero."""
        return Wei(sum(map(self.stakes.get, operators, repeat(Wei(0)))))


def effective_attempt(task: Task, block: BlockNumber) -> Attempt | None:
    """Return the number of the attempt (time slot for one operator to evaluate) that is running at `block`.

    Returns None before the task's seed block, and from its deadline on.
    """
    if block < task.seed_block or block >= task.deadline:
        return None
    elapsed = max(0, block - task.attempt_start) // task.attempt_blocks
    return Attempt(min(task.attempt + elapsed, MAX_ATTEMPT))


def is_next_attempt(task: Task, attempt: Attempt, block: BlockNumber) -> bool:
    """Return whether `attempt` is the task's next evaluation attempt to start, as of `block`.

    Before the seed block, the next attempt is the task's first.
    """
    effective = effective_attempt(task, block)
    if effective is None:
        return block < task.seed_block and attempt == task.attempt
    return attempt == effective + 1 and attempt_begin(task, attempt) < task.deadline


def attempt_begin(task: Task, attempt: Attempt) -> BlockNumber:
    """Return the first block of a current or future attempt, assuming that no rejection starts it sooner."""
    return BlockNumber(task.attempt_start + (attempt - task.attempt) * task.attempt_blocks)


def attempt_end(task: Task, attempt: Attempt) -> BlockNumber:
    """Return the last block of a current or future attempt, assuming that no rejection ends it sooner."""
    end = task.attempt_start + (attempt - task.attempt + 1) * task.attempt_blocks - 1
    return BlockNumber(min(end, task.deadline - 1))


def is_half_over(task: Task, attempt: Attempt, block: BlockNumber) -> bool:
    """Return whether half of the blocks allowed for one attempt at an evaluation have passed."""
    return 2 * block >= attempt_begin(task, attempt) + attempt_end(task, attempt)


def is_unavailable_due(task: Task, attempt: Attempt, block: BlockNumber) -> bool:
    """Return whether operators have looked for a missing file long enough to certify that it is UNAVAILABLE.

    That takes half an attempt. In a competition the verdict costs a whole bond or a guaranteed prize, so half of the
    task must have passed too.
    """
    is_task_half_over = 2 * block >= task.seed_block + task.deadline
    return is_half_over(task, attempt, block) and (is_task_half_over or not task.is_in_competition)


def is_near_deadline(task: Task, block: BlockNumber) -> bool:
    """Return whether an evaluation task is so close to its deadline that operators may report it as UNFINISHED.

    This is the case once the time left is at most the length of one attempt (`attempt_blocks`).
    """
    return block >= task.deadline - task.attempt_blocks


def compute_length(task: Task) -> int:
    """Return how many blocks an evaluation task can last, from the block that seeds it to its deadline."""
    return max(1, task.deadline - task.seed_block)


def next_look(final_since: BlockNumber, head: BlockNumber) -> BlockNumber:
    """Return the block at which to check again whether a reorg has reopened a finished evaluation task.

    `head` is the block of the latest check. A reorg becomes less likely over time, so the interval doubles with each
    check.
    """
    return BlockNumber(head + max(1, head - final_since))


def performer_of(operators: Sequence[Operator], seed: Seed, attempt: Attempt) -> Operator:
    """Return the operator chosen to evaluate a submission and propose its scores (the performer).

    The performer's index in `operators` is (seed + attempt) modulo the number of operators.
    """
    return operators[(int.from_bytes(seed, "big") + attempt) % len(operators)]


def turn_of(operators: Sequence[Operator], block: BlockNumber, turn_blocks: int) -> Operator:
    """Return the operator whose turn it is, at `block`, to post the operators' aggregated votes on chain.

    Turns rotate every `turn_blocks` blocks. Posting during its turn earns an operator the aggregator's part of the fee.
    """
    return operators[(block // turn_blocks) % len(operators)]
