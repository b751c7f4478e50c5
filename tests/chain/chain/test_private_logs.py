"""Tests of log scans behind a private chain's request handler, and of how a client recognizes such a chain."""

import json
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import web

from services.chain.handlers import MAX_RESPONSE_BYTES, RpcHandler
from services.chain.settings import Settings
from tests.kit.chain.fake_rpc import dump_log
from tests.kit.chain.quiet_chain import YEAR_BLOCKS
from tests.kit.chain.rpc_server import answer_with, serve
from zarathustra.chain.events.logs import MAX_TIMEOUTS, Log, LogFilter, scan_spans
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Retry
from zarathustra.runtime.http import serve_http

FILTER = LogFilter((b"\1" * 20,), (b"\2" * 32,))


class FakeGeth:
    """A node with a log of `size` bytes in each of `blocks`. A range of more than `max_range` blocks times out."""

    def __init__(self, blocks=(), *, size=0, max_range=YEAR_BLOCKS):
        self.logs = [
            Log(*FILTER.addresses, FILTER.first_topics, bytes(size), one, bytes(32), bytes(32), 0) for one in blocks
        ]
        self.max_range, self.ranges = max_range, set()

    async def exchange(self, call):
        response = {"result": "0x1"}
        if call["method"] == "eth_getLogs":
            (query,) = call["params"]
            self.ranges.add(blocks := range(int(query["fromBlock"], 16), int(query["toBlock"], 16) + 1))
            response = {"result": [dump_log(log) for log in self.logs if log.block_number in blocks]}
            if len(blocks) > self.max_range:
                response = {"error": {"code": -32_002, "message": "request timed out"}}
        return json.dumps({"id": call["id"], **response}).encode()


@asynccontextmanager
async def connect(geth, *other_urls):
    settings = Settings(data_dir=Path(), chain_id=1, client_address_header="Host")  # so everybody is a visitor
    (app := web.Application()).add_routes(RpcHandler(geth, settings).build_routes())
    async with serve_http(app, "127.0.0.1:0") as port, HttpRpc([f"http://127.0.0.1:{port}", *other_urls]) as rpc:
        await rpc.call("eth_chainId")
        yield rpc


async def scan(geth):
    async with connect(geth) as rpc:
        return [log async for span in scan_spans(rpc, FILTER, 1, YEAR_BLOCKS) for log in span.logs]


async def test_year_takes_one_query():
    assert await scan(geth := FakeGeth([1, YEAR_BLOCKS])) == geth.logs
    assert len(geth.ranges) == 1


async def test_range_is_halved_for_a_large_response_and_grows_again():
    geth = FakeGeth([1, 20_000, YEAR_BLOCKS], size=MAX_RESPONSE_BYTES // 4)
    assert await scan(geth) == geth.logs
    assert 10 < len(geth.ranges) < 25


async def test_slow_node_is_scanned_in_shorter_ranges():
    assert await scan(geth := FakeGeth([1, YEAR_BLOCKS], max_range=YEAR_BLOCKS - 1)) == geth.logs


async def test_scan_gives_up_on_a_node_that_always_times_out():
    with pytest.raises(Retry, match="timed out"):
        await scan(geth := FakeGeth(max_range=0))
    assert len(geth.ranges) <= MAX_TIMEOUTS + 1


async def test_one_endpoint_cannot_switch_off_the_pruning_probe_for_another():
    async with serve(answer_with("0x1")) as other, connect(FakeGeth(), other.url) as rpc:
        assert not rpc.keeps_all_logs
