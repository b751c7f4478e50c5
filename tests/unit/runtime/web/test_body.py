"""Tests for the timeouts and errors that apply while reading an HTTP request body."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from aiohttp import ClientPayloadError, web

from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.web.body import GRACE_SECONDS, MAX_LEFT_SECONDS, MIN_BYTES_PER_SECOND, iter_body

SECOND_OF_BYTES = bytes(MIN_BYTES_PER_SECOND)


def reader(*steps: tuple[float, bytes | Exception]) -> Callable[[], Awaitable[bytes]]:
    """Return a fake read function. Each call waits for its step's delay, then returns the bytes or raises."""
    left = list(steps)

    async def read() -> bytes:
        seconds, result = left.pop(0)
        await asyncio.sleep(seconds)
        if isinstance(result, Exception):
            raise result
        return result

    return read


async def collect(read: Callable[[], Awaitable[bytes]], *, own_seconds: float = 0) -> int:
    received = 0
    async for piece in iter_body(read):
        received += len(piece)
        await asyncio.sleep(own_seconds)
    return received


def refusal(read: Callable[[], Awaitable[bytes]]) -> Reason:
    with pytest.raises(Invalid) as caught:
        simulate(collect(read))
    return caught.value.reason


def test_chunks_that_arrive_in_time_are_all_read() -> None:
    assert simulate(collect(reader((0, b"ab"), (1, b"cd"), (0, b"")))) == 4


def test_silent_client_times_out_after_the_grace_period() -> None:
    assert refusal(reader((GRACE_SECONDS + 0.1, b"late"))) is Reason.INCOMPLETE_REQUEST


def test_trickling_client_times_out_when_the_grace_period_is_used_up() -> None:
    assert refusal(reader(*[(GRACE_SECONDS / 2, b"x")] * 3)) is Reason.INCOMPLETE_REQUEST


def test_slow_upload_above_the_minimum_rate_may_outlast_the_grace_period() -> None:
    steps = [(0.9, SECOND_OF_BYTES)] * 20
    assert simulate(collect(reader(*steps, (0, b"")))) == 20 * MIN_BYTES_PER_SECOND


def test_upload_below_the_minimum_rate_times_out() -> None:
    assert refusal(reader(*[(1.5, SECOND_OF_BYTES)] * 20)) is Reason.INCOMPLETE_REQUEST


def test_fast_upload_that_stalls_times_out_promptly() -> None:
    """Otherwise two clients that withhold the last byte of a large request could block an evaluator for ten minutes."""
    steps = [(0.0, SECOND_OF_BYTES)] * 100
    assert refusal(reader(*steps, (MAX_LEFT_SECONDS + 0.1, b"late"))) is Reason.INCOMPLETE_REQUEST


def test_server_processing_time_does_not_count_against_the_client() -> None:
    assert simulate(collect(reader((0, b"a"), (0, b"b"), (0, b"")), own_seconds=10 * GRACE_SECONDS)) == 2


@pytest.mark.parametrize(
    "error",
    [ConnectionResetError(), ClientPayloadError(), web.RequestPayloadError(), ValueError("no boundary")],
)
def test_disconnect_or_malformed_body_is_an_incomplete_request(error: Exception) -> None:
    assert refusal(reader((0, b"a"), (0, error))) is Reason.INCOMPLETE_REQUEST
