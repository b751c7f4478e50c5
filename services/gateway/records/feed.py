"""Long-polls one peer for the records of one scope, within limits on the traffic and work that the peer can cause."""

import asyncio
from collections.abc import Sequence
from http import HTTPStatus
from typing import Final

from services.gateway.records.importer import Importer
from services.gateway.records.pages import (
    MAX_PAGE_BYTES,
    MAX_WAIT_SECONDS,
    RECORDS_PATH,
    Scope,
    SignedRecord,
    parse_page,
)
from services.gateway.records.site import ACCEPTED, DUPLICATE, Site
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, TaskId
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer

RESPONSE_SECONDS: Final = 10.0  # in addition to the time that the peer may wait
BACKOFF: Final = Backoff(0.5, 10.0)
IDLE_SECONDS: Final = 0.25  # the minimum time between polls that bring nothing new
# Bytes per second that a peer may send on average, after a burst for a replay: about 50 and 400 votes.
RATES: Final = {Scope.LOCAL: 32 << 10, Scope.ALL: 256 << 10}
BURST_SECONDS: Final = 60.0
INVALID_RECORD_BYTES: Final = 2_048  # charged in addition, for the wasted signature check
MAX_SKIPPED: Final = 1_024


class Feed:
    """The cursor and health of our polls of one peer. It outlives `run`, so a later run continues where it ended."""

    def __init__(self, site: Site, client: GatewayClient, importer: Importer, peer: Peer, scope: Scope) -> None:
        self.peer = peer
        self.confirmed: Peer | None = None  # with the operators of its handshake; None unless the last poll succeeded
        self.failure: Reason | None = None
        self._site = site
        self._client = client
        self._importer = importer
        self.scope = scope
        self._cursor = ""
        self._skipped: set[tuple[TaskId, OperatorId]] = set()
        self._paid_until = 0.0  # the time at which the bytes received so far are within the rate

    async def run(self) -> None:
        """Poll until cancelled, with exponential backoff while the peer fails."""
        loop, failures = asyncio.get_running_loop(), 0
        while True:
            await self._importer.wait_for_room()
            await asyncio.sleep(self._paid_until - loop.time())
            started = loop.time()
            try:
                is_useful = await self._poll()
            except (Retry, Invalid) as error:
                self._note_failure(error)
                failures += 1
                await asyncio.sleep(BACKOFF.compute_delay(failures, self._site.runtime.random))
            else:
                failures = 0
                await asyncio.sleep(0 if is_useful else started + IDLE_SECONDS - loop.time())

    def needs_replay(self) -> bool:
        """Return whether we skipped a record that was ahead of our RPC node, and could accept it now."""
        return len(self._skipped) >= MAX_SKIPPED or any(self._site.tasks.has_member(*one) for one in self._skipped)

    def rewind(self) -> None:
        """Start over at the next poll. Call it only while `run` is cancelled."""
        self._cursor = ""
        self._skipped.clear()

    async def _poll(self) -> bool:
        """Import one page, and return whether it had a new record."""
        confirmed = await self._client.verify(self.peer)
        wait = MAX_WAIT_SECONDS if self.confirmed else 0  # learn at once whether the peer works
        query = {"scope": self.scope.value, "after": self._cursor, "wait": str(wait)}
        response = await self._client.request(
            self.peer, "GET", RECORDS_PATH, query=query, max_bytes=MAX_PAGE_BYTES, seconds=wait + RESPONSE_SECONDS
        )
        self._site.traffic.labels(direction="received").inc(len(response.body))
        self._charge(len(response.body))
        if response.status != HTTPStatus.OK:
            raise Retry(response.reason or Reason.GATEWAY_FAILED, "the peer refused the poll", status=response.status)
        cursor, records = parse_page(response.body)
        is_useful = await self._import(records)
        if self.failure is not None and self.scope is Scope.LOCAL:
            self._site.runtime.log.info("Peer connected", url=self.peer.url)
        self._cursor, self.confirmed, self.failure = cursor, confirmed, None
        return is_useful

    async def _import(self, records: Sequence[SignedRecord]) -> bool:
        is_useful = False
        for signed in records:
            try:
                result = self._accept(signed)
            except Invalid as error:
                result = error.reason.code
                self._charge(INVALID_RECORD_BYTES)
            self._site.results.labels(source="peer", result=result).inc()
            is_useful |= result == ACCEPTED
            await asyncio.sleep(0)  # signature checks must not starve the other peers
        return is_useful

    def _accept(self, signed: SignedRecord) -> str:
        tasks = self._site.tasks
        if tasks.has_member(signed.task_id, signed.operator):
            return ACCEPTED if self._importer.accept(signed) else DUPLICATE
        if len(self._skipped) < MAX_SKIPPED:
            self._skipped.add((TaskId(signed.task_id[:32]), OperatorId(signed.operator[:20])))
        return (Reason.UNKNOWN_OPERATOR if signed.task_id in tasks else Reason.UNKNOWN_TASK).code

    def _charge(self, length: int) -> None:
        now = asyncio.get_running_loop().time()
        self._paid_until = max(self._paid_until, now - BURST_SECONDS) + length / RATES[self.scope]

    def _note_failure(self, error: Retry | Invalid) -> None:
        self._site.failures.labels(reason=error.reason.code).inc()
        if self.failure is None and self.scope is Scope.LOCAL:
            self._site.runtime.log.warning("Peer fails", url=self.peer.url, reason=error.reason.code, error=str(error))
        self.confirmed, self.failure = None, error.reason
