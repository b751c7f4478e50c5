"""One request for one IPFS block, the ways in which it fails, and the rule that makes a file absent."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from http import HTTPStatus
from typing import Protocol, TypeVar

from zarathustra.core.errors import Invalid, Retry
from zarathustra.store.cid import BlockId, validate_block
from zarathustra.store.unixfs import MAX_BLOCK_BYTES
from zarathustra.system.http_client import HttpError, Response
from zarathustra.system.loop_clock import get_time

R = TypeVar("R", bound=Response)


class Failure(StrEnum):
    """The reason why a source did not return a block."""

    NOT_FOUND = "not_found"  # the source itself said so; nothing else counts towards absence
    THROTTLED = "throttled"
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed_out"
    REFUSED = "refused"  # any other status, including a redirect and a proxy's error page
    TOO_LARGE = "too_large"
    WRONG_BYTES = "wrong_bytes"


def is_absent(endpoints: Iterable[Failure], *, denied_stake: int = 0, total_stake: int = 0) -> bool:
    """Return whether a file that nobody delivers is absent, which can cost its author a bond or a prize.

    All IPFS endpoints in our own settings must have said that they lack it, and so must two thirds of the gateways'
    stake. Clients upload to more than a third of the stake, so this cannot happen while their holders are honest.
    """
    return all(failure is Failure.NOT_FOUND for failure in endpoints) and 3 * denied_stake >= 2 * total_stake


@dataclass
class BlockRequest:
    """A request to one source, and how far its response has come."""

    block_id: BlockId
    received: int = 0
    first_byte_at: float = 0.0
    last_byte_at: float = 0.0
    refusal: Response | None = None

    async def send(
        self, send: Callable[..., Awaitable[R]], is_denial: Callable[[R], bool], *, stall_seconds: float
    ) -> bytes | Failure:
        """Return the verified block, however slowly it arrives, or the reason why it did not.

        `send` is an HTTP client's `request`, bound to the URL. `is_denial` recognizes the source's own "not found".
        """

        def on_bytes(count: int) -> None:
            self.last_byte_at = get_time()
            if not self.received:
                self.first_byte_at = self.last_byte_at
            self.received += count
            stall.reschedule(self.last_byte_at + stall_seconds)

        try:
            async with asyncio.timeout(stall_seconds) as stall:
                response = await send(max_bytes=MAX_BLOCK_BYTES, on_bytes=on_bytes)
        except TimeoutError:
            return Failure.TIMED_OUT
        except (HttpError, Retry) as error:
            cause = error if isinstance(error, HttpError) else error.__cause__
            return Failure.TOO_LARGE if isinstance(cause, HttpError) and cause.is_too_large else Failure.UNREACHABLE
        if response.status == HTTPStatus.OK:
            return response.body if is_intact(self.block_id, response.body) else Failure.WRONG_BYTES
        self.refusal = response
        if is_denial(response):
            return Failure.NOT_FOUND
        is_overloaded = response.status == HTTPStatus.SERVICE_UNAVAILABLE and response.retry_after > 0
        return (
            Failure.THROTTLED if is_overloaded or response.status == HTTPStatus.TOO_MANY_REQUESTS else Failure.REFUSED
        )


class BlockSource(Protocol):
    """A server that blocks can be requested from."""

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        """Return the verified block, or the reason why it did not arrive."""
        ...


def is_intact(block_id: BlockId, block: bytes) -> bool:
    """Return whether a block has the hash in its id."""
    try:
        validate_block(block_id, block)
    except Invalid:
        return False
    return True
