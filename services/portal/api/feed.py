"""The stream of everything that happens, as server-sent events. A reader that comes back goes on where it was."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import msgspec
from aiohttp import web

from services.portal.api.cache import SharedAnswers
from services.portal.projection.database import Database
from services.portal.projection.reads.story import find_newest, list_changes
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime

MAX_CHANGES: Final = 200  # in one write
MAX_READERS: Final = 1_000  # each holds a connection; past this, others are asked to come back
MAX_CHUNKS: Final = 1_000
HEARTBEAT_SECONDS: Final = 15.0  # below the minute after which proxies drop a silent connection


class Chunk(NamedTuple):
    """Changes as they are sent, and the place of the last one."""

    content: bytes
    last: int


class Feed:
    """Sends changes to all readers. Those at the same place, which is nearly all, share one query."""

    def __init__(self, database: Database, runtime: Runtime) -> None:
        self._database = database
        self._stop = runtime.stop
        self._chunks = SharedAnswers[int, Chunk](MAX_CHUNKS)
        self._news = asyncio.Event()  # replaced at each change
        self._one_at_a_time = asyncio.Lock()  # many who read the whole history must not keep pages waiting
        self._readers = 0
        readers = runtime.metrics.gauge("event_readers", "Readers that follow the stream of events")
        readers.set_function(lambda: self._readers)

    def announce(self) -> None:
        """Wake all readers: the projection changed."""
        self._chunks.clear()
        self._news.set()
        self._news = asyncio.Event()

    async def on_events(self, request: web.Request) -> web.StreamResponse:
        """Answer `GET /v1/events`: what happened since `after`, then what happens, until the reader leaves."""
        if self._readers >= MAX_READERS:
            raise Invalid(Reason.TOO_MANY_REQUESTS, "too many readers follow the stream", limit=MAX_READERS)
        after = await self._find_start(request)
        headers = {"Content-Type": "text/event-stream", "Cache-Control": "no-store", "X-Accel-Buffering": "no"}
        response = web.StreamResponse(headers={**headers, "Access-Control-Allow-Origin": "*"})
        await response.prepare(request)
        self._readers += 1
        try:
            with suppress(ConnectionError, Retry):  # the reader left, or the database did: then browsers come back
                await self._send(response, after)
        finally:
            self._readers -= 1
        return response

    async def _find_start(self, request: web.Request) -> int:
        """Return the place after which to begin: where a browser lost the connection, `after`, or now.

        A place that is not reached yet is from before the database was filled again: then it is now, too.
        """
        text = request.headers.get("Last-Event-ID") or request.query.get("after")
        if text is not None and not (text.isascii() and text.isdecimal() and len(text) < 19):
            raise Invalid(Reason.BAD_ARGUMENT, "after is not a number", found=text[:64])
        async with self._database.read() as connection:
            newest = await find_newest(connection)
        return newest if text is None else min(int(text), newest)

    async def _send(self, response: web.StreamResponse, after: int) -> None:
        while not self._stop.is_set():
            news = self._news  # taken before the query, so that no change falls between the two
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
        """Wait for news or the end of the service; return False when neither came in time."""
        waits = {asyncio.ensure_future(event.wait()) for event in (news, self._stop)}
        done, _ = await asyncio.wait(waits, timeout=HEARTBEAT_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        for wait in waits:
            wait.cancel()
        return bool(done)
