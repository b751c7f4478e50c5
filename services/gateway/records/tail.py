"""Reads the site's own broker into the record log, and adds each proposal's report from the site's store."""

import asyncio
from collections import defaultdict
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import Final

from services.gateway.records.intake import MAX_VALUE_BYTES, verify_record, verify_report
from services.gateway.records.log import Entry
from services.gateway.records.pages import TOPICS, SignedRecord
from services.gateway.records.peers import Peers
from services.gateway.records.site import ACCEPTED, DUPLICATE, Site
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.port import Consumer
from zarathustra.bus.records import Delivery, Header, Partition
from zarathustra.core.backoff import Backoff
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, OperatorId
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.runtime.consumer_group import join_group
from zarathustra.store.port import ArtefactReader

MAX_FETCHED: Final = 256
FETCH_SECONDS: Final = 1.0
MAX_RECORD_BYTES: Final = 2 * MAX_VALUE_BYTES  # with its headers
# A record may be ahead of our RPC node. It waits if it is recent, among the newest of its signer.
EARLY_MS: Final = 3_600_000
MAX_EARLY: Final = 256
MAX_REPORT_FETCHES: Final = 4  # per performer, so that one that withholds its reports delays nobody else
BACKOFF: Final = Backoff(0.5, 30.0)
NAME: Final = "broker"  # in /readyz

_Early = tuple[SignedRecord, bool]  # with whether it is local


class BrokerTail:
    """Follows the proposals and votes on our broker, from the start, which restores the log after a restart."""

    def __init__(self, site: Site, consumer: Consumer, artefacts: ArtefactReader, peers: Peers) -> None:
        self.caught_up = asyncio.Event()  # until then, an import could duplicate a record that the broker has
        self._site = site
        self._consumer = consumer
        self._artefacts = artefacts
        self._peers = peers
        self._read_to_end: set[Partition] = set()
        self._early = defaultdict[OperatorId | None, BoundedDict[bytes, _Early]](lambda: BoundedDict(MAX_EARLY))
        self._report_slots = defaultdict[OperatorId, asyncio.Semaphore](lambda: asyncio.Semaphore(MAX_REPORT_FETCHES))
        self._report_fetches = asyncio.TaskGroup()

    async def run(self) -> None:
        """Read until cancelled. Raises Invalid(BAD_SETTING) if a topic is missing."""
        runtime = self._site.runtime
        await self._site.tasks.loaded.wait()
        async with AsyncExitStack() as stack:
            if await join_group(self._consumer, stack, runtime=runtime, stop=runtime.stop, name=NAME):
                async with self._report_fetches:
                    await self._follow()

    def on_block(self) -> None:
        """Retry the records that were ahead of our RPC node."""
        early, oldest_ms = [one for queue in self._early.values() for one in queue.values()], self._get_oldest_ms()
        self._early.clear()
        for signed, is_local in early:
            if self._site.tasks.has_member(signed.task_id, signed.operator):
                self._accept(signed, is_local=is_local)
            elif signed.time_ms >= oldest_ms:
                self._defer(signed, is_local=is_local)

    async def _follow(self) -> None:
        runtime = self._site.runtime
        while True:
            runtime.note_turn(NAME)
            try:
                for delivery in await self._consumer.fetch(max_records=MAX_FETCHED, timeout_s=FETCH_SECONDS):
                    self._on_delivery(delivery)
                await self._check_caught_up()
                await asyncio.sleep(0)  # a long replay must not starve the public port
            except Retry as error:
                runtime.log.warning("Broker not read", reason=error.reason.code)
                await asyncio.sleep(FETCH_SECONDS)

    async def _check_caught_up(self) -> None:
        if self.caught_up.is_set():
            return
        unread = self._consumer.get_assignment() - self._read_to_end
        self._read_to_end |= {one for one in unread if await self._consumer.fetch_lag(one) == 0}
        if unread <= self._read_to_end:
            self.caught_up.set()

    def _on_delivery(self, delivery: Delivery) -> None:
        signed = SignedRecord.from_bus(delivery.record, delivery.timestamp_ms)
        is_local = Header.IMPORTED not in delivery.record.headers
        is_active = self._site.tasks.has_member(signed.task_id, signed.operator)
        if not is_active and signed.time_ms < self._get_oldest_ms():
            return
        try:
            self._check_placement(delivery, signed.type)
            if not is_active:
                verify_record(signed, self._site.domain)  # otherwise forgeries could displace an operator's records
        except Invalid as error:
            self._count(error.reason.code)
        else:
            (self._accept if is_active else self._defer)(signed, is_local=is_local)

    def _check_placement(self, delivery: Delivery, kind: str) -> None:
        """Raise Invalid for a copy that the services cannot use. It must not prevent the import of a good one."""
        record = delivery.record
        if record.count_bytes() > MAX_RECORD_BYTES:
            raise Invalid(Reason.OVERSIZE, "record", limit=MAX_RECORD_BYTES)
        partitions = sum(one.topic == record.topic for one in self._consumer.get_assignment())
        if TOPICS.get(kind) != record.topic or delivery.partition != choose_partition(record.key, max(1, partitions)):
            raise Invalid(Reason.UNKNOWN_TYPE, "the record does not belong in its topic and partition")

    def _defer(self, signed: SignedRecord, *, is_local: bool) -> None:
        is_known = signed.operator in self._peers.directory.members or signed.operator in self._peers.own
        queue = self._early[signed.operator if is_known else None]
        if is_local or signed.digest not in queue:
            queue[signed.digest] = signed, is_local

    def _accept(self, signed: SignedRecord, *, is_local: bool) -> None:
        log = self._site.log
        entry = log.find(signed)
        try:
            result, entry = (DUPLICATE, entry) if entry else (ACCEPTED, self._add(signed))
        except Invalid as error:
            self._count(error.reason.code)
            return
        self._count(result)
        if is_local:
            log.mark_local(entry)

    def _add(self, signed: SignedRecord) -> Entry:
        verified = verify_record(signed, self._site.domain)
        entry = self._site.log.add(verified)
        if verified.report_cid is None:
            self._site.log.offer(entry, signed)
        else:
            self._report_fetches.create_task(self._offer_with_report(entry, signed, verified.report_cid))
        return entry

    async def _offer_with_report(self, entry: Entry, signed: SignedRecord, cid: Cid) -> None:
        """Offer a proposal once our store has its report. Give up if its task ends, or a peer delivers the report."""
        log, delays = self._site.log, BACKOFF.delays()
        report = b""
        while log.find(signed) is entry and not entry.was_offered:
            if report:
                log.offer(entry, replace(signed, report=report))
                return
            try:
                async with self._report_slots[signed.operator]:
                    report = await self._artefacts.fetch(cid, max_bytes=MAX_REPORT_BYTES)
                verify_report(report, cid)
            except Retry as error:
                self._site.runtime.log.warning("Proposal waits for its report", cid=cid, reason=error.reason.code)
                await asyncio.sleep(next(delays))
            except Invalid:
                self._count(Reason.REPORT_MISMATCH.code)
                return

    def _get_oldest_ms(self) -> int:
        return self._site.runtime.now_ms() - EARLY_MS

    def _count(self, result: str) -> None:
        self._site.results.labels(source="broker", result=result).inc()
