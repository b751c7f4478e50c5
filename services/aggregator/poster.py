"""Posts certificates (the operators' aggregated votes) on chain. Operators take turns, so that only one pays gas.

    CertificateIssued
      │ ours? ───────────────────────────── no ─▶ nothing
      │ does the task still accept it? ──── no ─▶ our transaction on chain? ─▶ CertificatePosted, otherwise nothing
      │ our turn, or waited long enough? ── no ─▶ wait for that block, and read the task again
      ▼
    submitTask ─▶ accepted: CertificatePosted
               ├▶ gas above the cap: wait until it falls or the task ends, and start over
               ╰▶ reverted: TaskStalled, unless the task no longer accepts the certificate (as above)

Certificates that are due at the same time share a transaction (`chain.sending.shared`). In a burst, they wait for
the next block, so that they become due together.

The poster stores no state: the contract accepts a certificate at most once, and the task is reread before each post. If
the service stops between a mined transaction and its CertificatePosted, the next start finds and reports it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final
from weakref import WeakValueDictionary

from services.aggregator.fold_loop import ReadTask
from services.aggregator.turns import SPARE_BLOCKS, fetch_rotation
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.chain.port import Receipt, TaskReader, TaskSender
from zarathustra.chain.sending.flights import GasTooExpensive
from zarathustra.core.aggregation.rules import may_certify
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain, evaluation_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import CertificateIssued, CertificatePosted, ConflictFound, Message, TaskStalled
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Address, BlockNumber, Slot, TaskId, Topic
from zarathustra.core.vote import Vote
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.records import EnvelopeSigner, GetTimeMs, build_record, read_message
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

MAX_MET: Final = 10_000  # bounded, because anyone can replay our old records
REJECTION_REPORT_MS: Final = 600_000  # twice the longest wait between two tries of a record


@dataclass(frozen=True)
class PosterPorts:
    """The dependencies of a `Poster`. `sender` must be the only user of its key's nonces."""

    reader: TaskReader
    sender: TaskSender
    clock: BlockClock
    signer: EnvelopeSigner
    domain: Domain  # AttestationCenter's
    get_time_ms: GetTimeMs
    read_task: ReadTask  # from the cache of the vote count
    get_poster: Callable[[TaskId], Address | None]  # the account that settled a task, if that is known already


FileConflict = Callable[[ConflictFound], Awaitable[None]]


class Poster:
    """Posts certificates, which are the operators' aggregated votes on a task, on chain.

    Only certificates from our own aggregator are posted, because their signatures are already verified.
    """

    def __init__(
        self, ports: PosterPorts, metrics: Metrics, *, takeover_blocks: int, file_conflict: FileConflict
    ) -> None:
        self._ports = ports
        self._file_conflict = file_conflict
        self._takeover_blocks = takeover_blocks
        self._seen = BoundedDict[Hashable, tuple[object, BlockNumber | None]](
            MAX_MET
        )  # its Kafka position, and the block at which handling ended
        self._arrived_at: BlockNumber | None = None  # of the latest certificate
        self._burst_at: BlockNumber | None = None  # the latest block in which several arrived
        self._task_locks = WeakValueDictionary[TaskId, asyncio.Lock]()
        self._report_rejection_until_ms = 0
        self._log = get_logger(component="poster")
        metrics.gauge("post_rejected", "1 while the RPC node rejects the post of a certificate").set_function(
            lambda: ports.get_time_ms() < self._report_rejection_until_ms
        )
        self._posts = metrics.counter(
            "posts", "Certificate posts by result: `posted`, `not_needed` or a reason", ["ending"]
        )
        self._gas = metrics.counter("gas_units", "Gas used for posting certificates, and for reverted transactions")
        self._reverted_gas = metrics.counter(
            "reverted_gas_units", "Gas lost on reverted transactions, usually because another operator was first"
        )
        self._counted_reverted_gas = 0

    async def on_certificate(self, delivery: Delivery) -> Sequence[Record]:
        """Handle a Kafka record with a certificate (the operators' aggregated votes) by posting it on chain.

        Returns once the certificate is posted, rejected or no longer needed. Proofs of conflicting votes are also
        submitted from here, because they are sent with the same key.
        """
        if delivery.record.headers.get(Header.OPERATOR) != self._ports.signer.operator_id:
            return ()
        _, message = read_message(delivery, self._ports.domain)
        if not isinstance(message, CertificateIssued | ConflictFound):
            return ()
        name, place = _deduplication_key(message), (delivery.partition, delivery.offset)
        if self._is_duplicate(name, place):
            return ()
        self._seen[name] = place, None
        try:
            return await self._handle(message)
        finally:
            self._seen[name] = place, self._ports.clock.head
            self._count_reverted_gas()

    def _count_reverted_gas(self) -> None:
        """Update the metrics from the sender's total, because a reverted batch belongs to no single certificate."""
        if gas := self._ports.sender.reverted_gas - self._counted_reverted_gas:
            self._counted_reverted_gas += gas
            self._gas.inc(gas)
            self._reverted_gas.inc(gas)
            self._log.info("Transaction reverted", gas=gas)

    def _is_duplicate(self, name: Hashable, place: object) -> bool:
        """Return whether a duplicate of this message is being handled, or was handled recently.

        Without this check, replayed copies of one waiting certificate could use up the consumer's concurrency limit and
        block all other certificates.
        """
        seen_place, ended = self._seen.get(name, (place, None))
        return place != seen_place and (ended is None or self._ports.clock.head < ended + self._takeover_blocks)

    async def _handle(self, message: CertificateIssued | ConflictFound) -> Sequence[Record]:
        if isinstance(message, ConflictFound):
            await self._file_conflict(message)
            return ()
        while True:
            task = await self._wait_for_turn(message)
            if not may_certify(task, _vote_of(message), _next_block(self._ports.clock.head)):
                return await self._report_if_already_posted(message, task)
            with suppress(GasTooExpensive):
                return await self._post(message, task)
            await self._wait_for_gas(_vote_of(message))

    async def _wait_for_gas(self, vote: Vote) -> None:
        """Wait until gas is below the cap, or the task no longer accepts the vote. The vote count reads it anyway."""
        ports = self._ports
        while True:
            head = await ports.clock.wait_for_next()
            task = (await ports.read_task(vote.task_id)).task
            if not may_certify(task, vote, _next_block(head)) or not await ports.sender.is_gas_too_expensive():
                return

    async def _wait_for_turn(self, certificate: CertificateIssued) -> Task:
        """Wait until this operator should post a certificate (the aggregated votes), and return the task as it is then.

        Operators take turns posting. After `takeover_blocks` blocks, they also post out of turn, one after another,
        or sooner if the certificate would expire. Returns at once if the task no longer accepts the certificate.
        """
        clock, reader, vote = self._ports.clock, self._ports.reader, _vote_of(certificate)
        head = first = await clock.wait_for(0)
        task = (await self._ports.read_task(vote.task_id)).task
        if not may_certify(task, vote, _next_block(head)):
            return task
        is_burst = self._note_arrival(first)
        # Waiting for a batch can cost us our turn, so there must be time for a takeover.
        if is_burst and may_certify(task, vote, BlockNumber(head + self._takeover_blocks + SPARE_BLOCKS)):
            head = await clock.wait_for_next(after=head)
        rotation = await fetch_rotation(reader, task, self._ports.signer.operator_id)
        takeover = rotation.plan_takeover(first, self._takeover_blocks, partial(may_certify, task, vote))
        while head < takeover and not rotation.is_our_turn(head):  # a post in our turn earns the aggregator's share
            is_overdue = head >= first + self._takeover_blocks
            if is_overdue and not may_certify(
                (await self._ports.read_task(vote.task_id)).task, vote, _next_block(head)
            ):
                break  # a settled task must not hold one of the consumer's slots for a whole rotation
            head = await clock.wait_for_next(after=head)
        return task if head == first else (await self._ports.read_task(vote.task_id)).task

    def _note_arrival(self, head: BlockNumber) -> bool:
        """Count a certificate, and return whether several arrived in this block or the one before."""
        if self._arrived_at == head:
            self._burst_at = head
        self._arrived_at = head
        return self._burst_at in (head, head - 1)

    async def _post(self, certificate: CertificateIssued, task: Task) -> Sequence[Record]:
        evaluation = certificate.proposal.evaluation
        slot, header = await asyncio.gather(
            self._fetch_slot(task), self._ports.reader.fetch_seed_header(task.seed_block)
        )
        try:
            # A task that nobody could settle has a certificate for each attempt. If they were sent together, each
            # would pass its simulation, and all but one would revert.
            async with self._task_locks.setdefault(task.task_id, asyncio.Lock()):
                receipt = await self._ports.sender.submit_certificate(certificate, slot, header)
        except Retry as error:
            self._record_result(error.reason.code)
            raise
        except Invalid as error:
            task = await self._ports.reader.fetch_task(evaluation.task_id)
            head = await self._ports.clock.wait_for(0)
            if not may_certify(task, _vote_of(certificate), _next_block(head)):
                return await self._report_if_already_posted(certificate, task)
            self._record_result(error.reason.code)
            self._log.error(
                "Certificate refused by the contract",
                task_id=evaluation.task_id,
                attempt=evaluation.attempt,
                reason=error.reason.code,
                error=str(error),
            )
            return [self._build_signed_record(TaskStalled(evaluation.task_id, evaluation.attempt, error.reason.code))]
        return [self._report_posted(certificate, receipt)]

    def _record_result(self, ending: str) -> None:
        """Update the metrics. A rejection expires by itself, because another replica may take over the retries."""
        self._posts.labels(ending=ending).inc()
        is_rejected = ending == Reason.RPC_ERROR.code
        self._report_rejection_until_ms = self._ports.get_time_ms() + REJECTION_REPORT_MS if is_rejected else 0

    async def _fetch_slot(self, task: Task) -> Slot:
        """Return this operator's index in the task's operator set.

        Raises Invalid if this operator is not a member, because only members may post the task's result.
        """
        operators = await self._ports.reader.fetch_operator_set(task.set_version)
        operator = operators.find(self._ports.sender.operator_id)
        if operator is None:
            raise Invalid(Reason.UNKNOWN_OPERATOR, "poster is not in the task's operator set")
        return operator.slot

    async def _report_if_already_posted(self, certificate: CertificateIssued, task: Task) -> Sequence[Record]:
        """Publish CertificatePosted if we already posted this certificate, in case a crash lost that report.

        The record id depends only on the transaction, so a repeated report is recognized as a duplicate.
        """
        ports, own = self._ports, Address(self._ports.sender.operator_id)
        may_be_ours = not certificate.approved or ports.get_poster(task.task_id) in (None, own)
        posting = await ports.reader.fetch_posting(task, _vote_of(certificate)) if may_be_ours else None
        if posting is None or posting.sender != own:
            self._record_result("not_needed")
            return ()
        return [self._report_posted(certificate, posting.receipt)]

    def _report_posted(self, certificate: CertificateIssued, receipt: Receipt) -> Record:
        evaluation = certificate.proposal.evaluation
        self._record_result("posted")
        self._gas.inc(receipt.gas_used)
        self._log.info(
            "Certificate posted",
            task_id=evaluation.task_id,
            attempt=evaluation.attempt,
            approved=certificate.approved,
            block=receipt.block_number,
            gas=receipt.gas_used,
        )
        return self._build_signed_record(
            CertificatePosted(
                task_id=evaluation.task_id,
                attempt=evaluation.attempt,
                approved=certificate.approved,
                transaction_hash=receipt.transaction_hash,
                block_number=receipt.block_number,
                gas_used=receipt.gas_used,
                operator=self._ports.sender.operator_id,
            )
        )

    def _build_signed_record(self, message: Message) -> Record:
        return build_record(Topic.CERTIFICATES, message, signer=self._ports.signer, time_ms=self._ports.get_time_ms())


def _deduplication_key(message: CertificateIssued | ConflictFound) -> Hashable:
    if isinstance(message, ConflictFound):
        return message.first.evaluation.task_id, message.operator
    return _vote_of(message)


def _vote_of(certificate: CertificateIssued) -> Vote:
    evaluation = certificate.proposal.evaluation
    return Vote(evaluation.task_id, evaluation.attempt, evaluation_hash(evaluation), certificate.approved)


def _next_block(head: BlockNumber) -> BlockNumber:
    return BlockNumber(head + 1)
