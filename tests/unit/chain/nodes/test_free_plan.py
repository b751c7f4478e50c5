"""Tests that bursts of calls get through the rate limit of a free RPC plan."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from tests.kit.simulated_time import START_S, simulate
from zarathustra.chain.nodes.answers import Call, RateLimited
from zarathustra.chain.nodes.rpc import DEFAULT_TIMEOUT_S, HttpRpc
from zarathustra.system.loop_clock import get_time

SECONDS_PER_CALL = 80 / 500  # at Infura's prices
BURST_SECONDS = 10
CALL = Call("eth_blockNumber", ())


class FreePlan(HttpRpc):
    """A provider with a token bucket, and a daily quota of calls. It is never contacted over HTTP."""

    def __init__(self, quota: int = 10_000) -> None:
        super().__init__(["http://127.0.0.1:1"])
        self.quota = quota
        self._busy_until = 0.0

    async def _post(self, _endpoint: object, body: Any) -> Any:
        count = len(body) if isinstance(body, list) else 1
        busy_until = max(get_time(), self._busy_until) + count * SECONDS_PER_CALL
        if busy_until > get_time() + BURST_SECONDS or count > self.quota:
            raise RateLimited("too many requests", None)
        self._busy_until, self.quota = busy_until, self.quota - count
        return [{"id": call["id"], "result": "0x7"} for call in body] if isinstance(body, list) else {"result": "0x7"}


def send_as_list(rpc: HttpRpc) -> Awaitable[list[Any]]:
    return rpc.call_many([CALL] * 255)


def send_concurrently(rpc: HttpRpc) -> Awaitable[list[Any]]:
    return asyncio.gather(*(rpc.call(CALL.method) for _ in range(255)))


@pytest.mark.parametrize("send", [send_as_list, send_concurrently])
def test_burst_is_served_at_the_plans_rate_and_no_call_is_paid_twice(send: Callable[..., Awaitable[list[Any]]]) -> None:
    async def play() -> list[Any]:
        async with FreePlan(quota=255) as rpc:
            return await send(rpc)

    assert simulate(play()) == ["0x7"] * 255


def test_exhausted_quota_is_reported_soon() -> None:
    async def play() -> float:
        async with FreePlan(quota=50) as rpc:
            with pytest.raises(RateLimited):
                await send_as_list(rpc)
        return get_time() - START_S

    assert simulate(play()) <= 2 * DEFAULT_TIMEOUT_S
