"""Validates proposals and votes from Kafka, and turns them into inputs of the aggregation reducer.

record ─▶ sender in an operator set? ─▶ within its rate limits? ─▶ envelope, type, payload
  ─▶ read the task and its set from our node ─▶ sender in that set? ─▶ checks per message type
"""

from collections.abc import Awaitable, Callable, Hashable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, TypeVar

from services.aggregator.early_records import EarlyRecordPolicy
from services.aggregator.unreadable import TaskFailures, Unreadable
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.aggregation.changes import (
    AbstentionAccepted,
    AttestationAccepted,
    Change,
    EvaluationAccepted,
    TaskRead,
)
from zarathustra.core.digests import Domain, evaluation_digest, input_hash, report_hash
from zarathustra.core.errors import Invalid, Retry, TooEarly
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, performer_of
from zarathustra.core.types import BlockNumber, OperatorId, Seed, TaskId, Topic
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.seeds import SeedDeriver
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.rate_limits.per_block import PerBlockLimiter
from zarathustra.runtime.records import read_message
from zarathustra.signing.ecdsa import recover_address

# Distinct records per sender, task and block. An honest operator sends one vote per attempt and perhaps a proposal, but
# after an outage it may vote on any number of tasks in one block. Further records and duplicates count against a single
# limit for all tasks, so that useless votes on many tasks cannot keep the aggregator busy. Keeping duplicates apart
# also stops anyone from crowding out an operator's next vote by replaying its earlier ones.
MAX_ON_TASK: Final = 8
MAX_RECORD_BYTES: Final = 16_384  # honest records have 500; up to a thousand unverified ones may be deferred

T = TypeVar("T")

ALLOWED = {
    Topic.EVALUATIONS: (EvaluationProposed,),
    Topic.ATTESTATIONS: (AttestationSigned, Abstained),
}


@dataclass(frozen=True)
class Tasks:
    """Reads tasks and their operator sets at the head of our RPC node."""

    view: ChainView
    clock: BlockClock

    async def read(self, task_id: TaskId) -> TaskRead:
        """Return the task at the head. Raises Invalid(UNKNOWN_TASK) or Retry."""
        head = await self.clock.wait_for(0)
        try:
            task = await self.view.fetch_task(task_id)
        except Retry as error:
            if error.reason is not Reason.UNKNOWN_TASK:
                raise
            raise Invalid(error.reason, error.message, **error.details) from error
        return TaskRead(task, await self.view.fetch_operators(task.set_version), head)


@dataclass(frozen=True)
class Intake:
    """Validates the records of `evaluations.v1` and `attestations.v1` for the aggregator."""

    tasks: Tasks
    seeds: SeedDeriver
    domain: Domain  # AttestationCenter's
    patience: EarlyRecordPolicy
    shares: PerBlockLimiter = field(default_factory=PerBlockLimiter)  # per sender and task, then per sender
    failures: TaskFailures = field(default_factory=TaskFailures)

    async def read(self, delivery: Delivery) -> Sequence[Change]:
        """Validate a proposal or vote, and return the reducer's inputs: the task's on-chain state, then the message.

        Raises Retry on a temporary failure, Unreadable if it concerns only this task, and Invalid if the record must be
        ignored.
        """
        if delivery.record.count_bytes() > MAX_RECORD_BYTES:
            raise Invalid(Reason.OVERSIZE, "record", limit=MAX_RECORD_BYTES)
        await self._check_claimed_sender(delivery)
        record, head = delivery.record, self.tasks.clock.head
        self.shares.check(*self._choose_rate_limit_key(record.headers.get(Header.OPERATOR), record, head), head)
        sender, message = read_message(delivery, self.domain)
        if not isinstance(message, ALLOWED.get(Topic(delivery.record.topic), ())):
            raise Invalid(Reason.UNKNOWN_TYPE, "message does not belong on its topic", type=type(message).__name__)

        try:
            task = await self._read_task(delivery, sender)
        except Unreadable:
            self.shares.admit(*self._choose_rate_limit_key(sender, record, head), head)
            raise
        self.shares.admit(*self._choose_rate_limit_key(sender, record, head), head)
        if task.operators.find(sender) is None:
            raise Invalid(Reason.UNKNOWN_OPERATOR, "sender is not in the task's set", sender=sender.hex())
        match message:
            case EvaluationProposed():
                await self._check_proposal(message, task, sender, delivery)
                return task, EvaluationAccepted(message)
            case AttestationSigned():
                _check_sender(sender, message.operator)
                return task, AttestationAccepted(message)
            case Abstained():
                _check_sender(sender, message.operator)
                return task, AbstentionAccepted(message)
        raise TypeError(f"no intake for {type(message).__name__}")

    def _choose_rate_limit_key(
        self, sender: bytes | None, record: Record, head: BlockNumber
    ) -> tuple[Hashable, Hashable]:
        """Return the rate-limit counter that a Kafka record is charged to, and the item to count there.

        A sender's first few distinct records about a task are charged to a counter for that sender and task. Any
        further records are charged to the sender's overall counter.
        """
        on_task, content = (sender, record.key), hash(record.value)
        is_new = self.shares.has_capacity(on_task, content, head, share=MAX_ON_TASK)
        return (on_task, content) if is_new else (sender, object())

    async def _check_claimed_sender(self, delivery: Delivery) -> None:
        """Reject senders that are in no operator set before any costly check, because anyone can flood the topic."""
        claimed = delivery.record.headers.get(Header.OPERATOR)
        if claimed is None or await self.tasks.view.is_listed(OperatorId(claimed)):
            return  # a record without the header fails the envelope check
        if await self.patience.is_far_behind(delivery):
            raise TooEarly(Reason.UNKNOWN_OPERATOR, "our node may not have the sender's set yet")
        raise Invalid(Reason.UNKNOWN_OPERATOR, "sender is in no current operator set")

    async def _read_task(self, delivery: Delivery, sender: OperatorId) -> TaskRead:
        task_id = TaskId(delivery.record.key)
        self.patience.check(sender, task_id)
        try:
            return await self._guard(task_id, partial(self.tasks.read, task_id))
        except Invalid as error:
            if error.reason is Reason.UNKNOWN_TASK and await self.patience.is_ahead(delivery, sender):
                raise TooEarly(error.reason, error.message, **error.details) from error
            raise

    async def _guard(self, task_id: TaskId, read: Callable[[], Awaitable[T]]) -> T:
        return await self.failures.guard(task_id, read, self.tasks.view, self.tasks.clock)

    async def _check_proposal(
        self, proposal: EvaluationProposed, read: TaskRead, sender: OperatorId, delivery: Delivery
    ) -> None:
        evaluation = proposal.evaluation
        _check_sender(sender, evaluation.performer)
        digest = evaluation_digest(self.domain, evaluation)
        if OperatorId(recover_address(digest, proposal.performer_signature)) != evaluation.performer:
            raise Invalid(Reason.BAD_SIGNATURE, "proposal is signed by another key")
        if evaluation.report_hash != report_hash(proposal.proof_of_task):
            raise Invalid(Reason.REPORT_MISMATCH, "report hash is not that of the report's CID")

        task_seed = await self._derive_seed(read.task, delivery, sender)
        performer = performer_of(read.operators.operators, task_seed, evaluation.attempt)
        if performer.operator_id != evaluation.performer:
            raise Invalid(Reason.WRONG_PERFORMER, "not this attempt's performer", sent=sender.hex())
        if evaluation.input_hash != input_hash(read.task.input_root, task_seed):
            raise Invalid(Reason.WRONG_INPUT, "input hash differs from ours", sent=evaluation.input_hash.hex())

    async def _derive_seed(self, task: Task, delivery: Delivery, sender: OperatorId) -> Seed:
        """Derive a task's random seed from the chain as our RPC node sees it now.

        The contract checks the seed again when the operators' votes are posted.
        """
        if self.seeds.is_due(task):
            return await self._guard(task.task_id, partial(self.tasks.view.derive_seed, task))
        if await self.patience.is_ahead(delivery, sender):
            raise TooEarly(Reason.NO_SEED, "our node does not have the seed block yet")
        raise Invalid(Reason.NO_SEED, "proposal came before its seed block")


def _check_sender(sender: OperatorId, named: OperatorId) -> None:
    if sender != named:
        raise Invalid(Reason.BAD_ENVELOPE, "message and envelope name different operators", named=named.hex())
