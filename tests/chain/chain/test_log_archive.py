"""The on-disk cache of old logs never changes a result, and never keeps an incomplete one."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from tests.kit.chain.aged_node import AgedRpc
from tests.kit.chain.market import TestMarket
from tests.kit.chain.pruned_node import Pruning, serve_pruned
from tests.kit.chain.rpc_server import serve
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.events.archive import UNCACHED_BLOCKS, OnGap, fetch_all_logs
from zarathustra.chain.events.logs import Log, LogFilter
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

HEAD = 20_000


@pytest.fixture(autouse=True)
def own_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


async def fetch(market: TestMarket, rpc: Rpc, on_gap: OnGap | None = None) -> list[Log]:
    contract = market.deployment.get_newest_market()
    log_filter = LogFilter((contract.address,), (contract.abi.get_event("TokenChanged").hash,))
    return await fetch_all_logs(rpc, log_filter, market.record.deployed_at, on_gap=on_gap)


async def emit(market: TestMarket) -> None:
    await SendingContract(market.owner, market.deployment.get_newest_market()).send("setToken", b"\1" * 20, 1)


async def test_log_at_the_end_of_the_cache_is_returned_once(market: TestMarket) -> None:
    await emit(market)
    logs = await fetch(market, market.rpc)
    for offset in (-1, 0, 1, -1, 1):  # the fourth node lags
        assert await fetch(market, AgedRpc(market.rpc, logs[-1].block_number + UNCACHED_BLOCKS + offset)) == logs


async def test_cache_of_another_fork_is_ignored(market: TestMarket) -> None:
    before = await fetch(market, AgedRpc(market.rpc, HEAD))
    await emit(market)
    assert await fetch(market, AgedRpc(market.rpc, HEAD, fork=1)) == await fetch(market, market.rpc) != before


async def test_unwritable_or_damaged_cache_only_costs_a_scan(market: TestMarket, tmp_path: Path) -> None:
    cache = tmp_path / "cache"
    logs, node = await fetch(market, market.rpc), AgedRpc(market.rpc, HEAD)
    cache.touch()
    assert await fetch(market, node) == logs
    cache.unlink()
    await fetch(market, node)
    [file] = cache.rglob("*.gz")
    content = file.read_bytes()
    for damaged in (b"", content[:-9], content[:99] + bytes(9) + content[108:]):
        file.write_bytes(damaged)
        assert await fetch(market, node) == logs


async def test_interrupted_scan_is_resumed(market: TestMarket) -> None:
    class Failing(AgedRpc):
        async def call_many(self, calls: Sequence[Call]) -> list[Any]:
            if self.scanned > HEAD // 2:
                raise Retry(Reason.RPC_UNREACHABLE, "outage")
            return await super().call_many(calls)

    with pytest.raises(Retry, match="outage"):
        await fetch(market, Failing(market.rpc, HEAD), print)
    node = AgedRpc(market.rpc, HEAD)
    assert await fetch(market, node) == await fetch(market, market.rpc)
    assert node.scanned < HEAD // 2


@pytest.mark.parametrize("pruning", [Pruning.HIDDEN, Pruning.ERROR])
async def test_missing_logs_are_reported_and_not_cached(market: TestMarket, pruning: Pruning) -> None:
    logs, gaps = await fetch(market, market.rpc), list[range]()
    async with serve(AgedRpc(market.rpc, HEAD).handle) as aged:
        async with serve_pruned(aged.url, HEAD // 4, pruning) as server, HttpRpc([server.url]) as rpc:
            with pytest.raises(Refused):
                await fetch(market, rpc)
            assert await fetch(market, rpc, gaps.append) == []
            assert logs[0].block_number in gaps[0]
        async with serve_pruned(aged.url, 0, pruning) as server, HttpRpc([server.url]) as rpc:
            assert await fetch(market, rpc) == logs
