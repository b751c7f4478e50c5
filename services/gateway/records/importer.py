"""Imports peers' records into the site's broker, each proposal after its report is in the site's store.

An accepted record is retried until it is written or its task ends. It cannot be left to the peer to send it again,
because other peers' copies have been dropped as duplicates by then.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from typing import Final, NamedTuple

from services.gateway.records.intake import Verified, verify_record, verify_report
from services.gateway.records.pages import SignedRecord
from services.gateway.records.site import Site
from zarathustra.bus.port import Producer
from zarathustra.bus.records import Header
from zarathustra.core.errors import Retry
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.port import ArtefactWriter

MAX_PENDING: Final = 4_096  # polling pauses at this many unwritten records, as during an outage of the broker
MAX_BATCH: Final = 256
MAX_REPORT_BATCH: Final = 16
RETRY_SECONDS: Final = 1.0


class _Pending(NamedTuple):
    verified: Verified
    is_new: bool  # False if the broker has the proposal, and only its report was missing


class Importer:
    """Accepts records from peers, and writes them in the background."""

    def __init__(self, site: Site, producer: Producer, writer: ArtefactWriter) -> None:
        self._site = site
        self._producer = producer
        self._writer = writer
        self._reports = asyncio.Queue[_Pending]()
        self._records = asyncio.Queue[_Pending]()
        self._delay = site.runtime.metrics.histogram(
            "record_delay_seconds", "Time from a peer's broker to ours, by both sites' clocks"
        )

    async def wait_for_room(self) -> None:
        while self._reports.qsize() + self._records.qsize() >= MAX_PENDING:
            await asyncio.sleep(RETRY_SECONDS)

    def accept(self, signed: SignedRecord) -> bool:
        """Verify a record of an active task's member and queue it. Return False for a duplicate. Raises Invalid.

        The log holds only verified records, so an invalid copy never makes the real one a duplicate.
        """
        log = self._site.log
        known = log.find(signed)
        if known is not None and known.was_offered:
            return False
        verified = verify_record(signed, self._site.domain)
        verify_report(signed.report, verified.report_cid)
        log.offer(known or log.add(verified), signed)
        (self._reports if signed.report else self._records).put_nowait(_Pending(verified, is_new=known is None))
        return True

    async def store_reports(self) -> None:
        """Store the reports of accepted proposals until cancelled. A slow store delays no vote."""
        await self._drain(self._reports, MAX_REPORT_BATCH, self._store, "Reports not stored")

    async def write_records(self) -> None:
        """Send accepted records to the broker until cancelled."""
        async with AsyncExitStack() as stack:
            while not await self._try(stack.enter_async_context(self._producer), "Broker not reached"):
                pass
            await self._drain(self._records, MAX_BATCH, self._send, "Records not written")

    async def _drain(
        self,
        queue: asyncio.Queue[_Pending],
        limit: int,
        write: Callable[[Sequence[_Pending]], Awaitable[None]],
        failure: str,
    ) -> None:
        while True:
            batch = [await queue.get()]
            batch += [queue.get_nowait() for _ in range(min(queue.qsize(), limit - 1))]
            while batch and not await self._try(write(batch), failure):
                batch = [one for one in batch if one.verified.signed.task_id in self._site.tasks]

    async def _try(self, work: Awaitable[object], failure: str) -> bool:
        """Return whether the work succeeded. After a temporary failure, log it and pause."""
        try:
            await work
        except Retry as error:
            self._site.runtime.log.warning(failure, reason=error.reason.code)
            await asyncio.sleep(RETRY_SECONDS)
            return False
        return True

    async def _store(self, batch: Sequence[_Pending]) -> None:
        await asyncio.gather(*(self._store_report(one.verified.signed.report) for one in batch))
        for one in batch:
            if one.is_new:
                self._records.put_nowait(one)

    async def _store_report(self, report: bytes) -> None:
        cid = await self._writer.add(report, is_pinned=False)
        end = format_pin_name(self._site.domain.chain_id, self._site.tasks.head + MAX_TASK_BLOCKS)
        with suppress(Retry):  # without a pin, the report lasts until the next garbage collection
            await self._writer.pin(cid, end=end)

    async def _send(self, batch: Sequence[_Pending]) -> None:
        now_ms = self._site.runtime.now_ms
        added: dict[str, bytes] = {Header.TIME: str(now_ms()).encode(), Header.IMPORTED: b"1"}
        records = [one.verified.record for one in batch]
        await self._producer.send([replace(record, headers={**record.headers, **added}) for record in records])
        for one in batch:
            self._delay.observe(min(max(0, now_ms() - one.verified.signed.time_ms) / 1_000, 3_600))
