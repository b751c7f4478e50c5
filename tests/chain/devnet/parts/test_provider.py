"""The stand-in for a hosted RPC provider enforces each of its limits."""

import math
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import pytest

from devnet.parts.anvil import Anvil
from devnet.parts.provider import Limits, Provider, compute_credits, serve_provider

ACCOUNT = "0x" + "22" * 20


@pytest.fixture
async def provider() -> AsyncIterator[Provider]:
    limits = Limits(log_range=10, state_blocks=4, log_blocks=8, lag_seconds=0)
    async with Anvil() as anvil, serve_provider(anvil.url, limits) as provider:
        await provider.skip_blocks(20)
        yield provider


async def call(url: str, method: str, *params: Any) -> Any:
    """Return a call's result, or its error message."""
    async with aiohttp.request("POST", url, json={"id": 7, "method": method, "params": params}) as response:
        body = await response.json()
    return body["error"]["message"] if "error" in body else body["result"]


async def test_history_and_methods_are_limited(provider: Provider) -> None:
    url = provider.get_url("ann")
    assert await call(url, "eth_getBalance", ACCOUNT, hex(16)) == "0x0"
    assert "historical state" in await call(url, "eth_getBalance", ACCOUNT, hex(15))
    assert len(await call(url, "eth_getLogs", {"fromBlock": hex(12)})) == 1
    assert await call(url, "eth_getLogs", {"fromBlock": hex(11)}) == []
    assert "limit of 10 blocks" in await call(url, "eth_getLogs", {"fromBlock": hex(10)})
    assert "does not exist" in await call(url, "anvil_mine")
    assert compute_credits(provider.calls["ann"]) == 3 * 80 + 3 * 255


async def test_clients_of_one_key_share_its_rate_limit(provider: Provider) -> None:
    provider.limits = Limits(credits_per_second=8.1, lag_seconds=0)
    assert await call(provider.get_url("ann", key="site"), "eth_blockNumber") == hex(20)
    responses = [await call(provider.get_url(name, key="site"), "eth_blockNumber") for name in "bcdef"]
    assert "Too Many Requests" in responses
    assert await call(provider.get_url("other"), "eth_blockNumber") == hex(20)


async def test_some_nodes_lack_the_newest_block(provider: Provider) -> None:
    provider.limits = Limits(lag_seconds=math.inf)
    heads = [await call(provider.get_url("ann"), "eth_getBlockByNumber", "latest", False) for _ in range(8)]
    assert {head["number"] for head in heads} == {hex(19), hex(20)}
