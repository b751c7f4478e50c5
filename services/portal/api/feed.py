"""The `/v1/events` stream of server-sent events. A client that reconnects resumes where it left off."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import msgspec
from aiohttp import web

from services.portal.api.cache import SingleFlightCache
from services.portal.projection.database import Database
from services.portal.projection.reads.story import find_newest, list_changes
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime

MAX_CHANGES: Final = 200  # events per write
MAX_READERS: Final = 1_000  # each holds a connection; further clients get status 429
MAX_CHUNKS: Final = 1_000
HEARTBEAT_SECONDS: Final = 15.0  # proxies typically drop a connection after a silent minute


class Chunk(NamedTuple):
    """A batch of encoded server-sent events, and the sequence number of the last one."""

    content: bytes
    last: int


class Feed:
    """Broadcasts changes to all stream clients. Clients at the same position, usually all, share one query."""

    def __init__(self, database: Database, runtime: Runtime) -> None:
        self._database = database
        self._stop = runtime.stop
        self._chunks = SingleFlightCache[int, Chunk](MAX_CHUNKS)
        self._news = asyncio.Event()  # replaced at each change
        self._one_at_a_time = asyncio.Lock()  # clients that replay the whole history must not slow down pages
        self._readers = 0
        readers = runtime.metrics.gauge("event_readers", "Clients connected to the event stream")
        readers.set_function(lambda: self._readers)

    def announce(self) -> None:
        """Wake all stream clients, because the database has changed."""
        self._chunks.clear()
        self._news.set()
        self._news = asyncio.Event()

    async def on_events(self, request: web.Request) -> web.StreamResponse:
        """Handle `GET /v1/events`: replay the events since `after`, then stream new ones until the client leaves."""
        if self._readers >= MAX_READERS:
            raise Invalid(Reason.TOO_MANY_REQUESTS, "the event stream has too many clients", limit=MAX_READERS)
        after = await self._find_start(request)
        headers = {"Content-Type": "text/event-stream", "Cache-Control": "no-store", "X-Accel-Buffering": "no"}
        response = web.StreamResponse(headers={**headers, "Access-Control-Allow-Origin": "*"})
        await response.prepare(request)
        self._readers += 1
        try:
            with suppress(ConnectionError, Retry):  # the client left, or the database is down; browsers reconnect
                await self._send(response, after)
        finally:
            self._readers -= 1
        return response

    async def _find_start(self, request: web.Request) -> int:
        """Return the sequence number after which a client's event stream starts.

        It comes from the `Last-Event-ID` header, or else from the `after` parameter, and defaults to the newest event.
        A number beyond the newest event dates from before a rebuild of the database, so it also means the newest event.
        """
        text = request.headers.get("Last-Event-ID") or request.query.get("after")
        if text is not None and not (text.isascii() and text.isdecimal() and len(text) < 19):
            raise Invalid(Reason.BAD_ARGUMENT, "after is not a number", found=text[:64])
        async with self._database.read() as connection:
            newest = await find_newest(connection)
        return newest if text is None else min(int(text), newest)

    async def _send(self, response: web.StreamResponse, after: int) -> None:
        while not self._stop.is_set():
            news = self._news  # read before the query, so that no change is missed in between
            chunk = await self._chunks.get(after, partial(self._fetch, after))
            if chunk.content:
                await response.write(chunk.content)
                after = chunk.last
            elif not await self._wait(news):
                await response.write(b": still here\n\n")

    async def _fetch(self, after: int) -> Chunk:
        async with self._one_at_a_time, self._database.read() as connection:
            changes = await list_changes(connection, after, MAX_CHANGES)
        frames = [b"id: %d\ndata: %s\n\n" % (change.sequence, msgspec.json.encode(change)) for change in changes]
        return Chunk(b"".join(frames), changes[-1].sequence if changes else after)

    async def _wait(self, news: asyncio.Event) -> bool:
        """Wait for a change or for shutdown. Return False if the heartbeat interval passes first."""
        waits = {asyncio.ensure_future(event.wait()) for event in (news, self._stop)}
        done, _ = await asyncio.wait(waits, timeout=HEARTBEAT_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        for wait in waits:
            wait.cancel()
        return bool(done)
