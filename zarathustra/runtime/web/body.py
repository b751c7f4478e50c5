"""Reads HTTP request bodies with timeouts, to protect against slow or disconnecting clients."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from aiohttp import ClientPayloadError, web
from aiohttp.http_exceptions import HttpProcessingError

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

STATUSES = {
    Reason.OVERSIZE: 413,
    Reason.INCOMPLETE_REQUEST: 408,
    Reason.NOT_FOUND: 404,
    Reason.TOO_MANY_REQUESTS: 429,
    Reason.TAKEN_DOWN: 451,
}
BAD_REQUEST = 400
GRACE_SECONDS = 5.0
MAX_LEFT_SECONDS = 30.0  # otherwise a client could send a large body fast, then hold its memory for minutes
MIN_BYTES_PER_SECOND = 1 << 20


async def iter_body(
    read: Callable[[], Awaitable[bytes]], *, bytes_per_second: int = MIN_BYTES_PER_SECOND
) -> AsyncIterator[bytes]:
    """Yield the chunks of a request body from `read`, enforcing a minimum transfer rate.

    The client gets 5 s, plus 1 s for every `bytes_per_second` received, and can save up at most 30 s. Time that the
    caller spends between chunks does not count. Raises Invalid(INCOMPLETE_REQUEST) on a timeout, a disconnect or a
    malformed body.
    """
    loop = asyncio.get_running_loop()
    left = GRACE_SECONDS
    while True:
        started = loop.time()
        piece = await read_within(left, read)
        if not piece:
            return
        left = min(left + len(piece) / bytes_per_second - (loop.time() - started), MAX_LEFT_SECONDS)
        yield piece


async def read_within[T](seconds: float, read: Callable[[], Awaitable[T]]) -> T:
    """Await `read` with a timeout. Raises Invalid(INCOMPLETE_REQUEST) on a timeout, disconnect or malformed body."""
    try:
        async with asyncio.timeout(seconds):
            return await read()
    except TimeoutError as error:
        raise Invalid(Reason.INCOMPLETE_REQUEST, "request body stalled or arrived too slowly") from error
    except (ConnectionError, ClientPayloadError, web.RequestPayloadError) as error:
        raise Invalid(Reason.INCOMPLETE_REQUEST, "client disconnected in the middle of the body") from error
    except (HttpProcessingError, ValueError) as error:
        raise Invalid(Reason.INCOMPLETE_REQUEST, "body is malformed", error=error) from error


def find_status(error: Invalid) -> int:
    """Return the HTTP status code for a request that was rejected with this error."""
    return STATUSES.get(error.reason, BAD_REQUEST)
