"""Tests of how an operator's services read files through their gateway, and of when they call one absent."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from tests.kit.gateway_files import MIB, MemoryBlocks, make_file
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.operator.own_gateway import OwnGateway
from zarathustra.store.memory import MemoryStore
from zarathustra.store.port import ArtefactSource

MODEL, ELSEWHERE = make_file("model", MIB), MemoryBlocks()
ROOT = ELSEWHERE.add(MODEL)


@asynccontextmanager
async def open_source(
    store: MemoryBlocks, respond: Callable[[], object], fallback: ArtefactSource | None = None
) -> AsyncIterator[OwnGateway]:
    async def on_pull(_request: web.Request) -> web.Response:
        return web.json_response({"state": respond()})

    app = web.Application()
    app.add_routes([web.post("/v1/pulls/{cid}", on_pull)])
    async with TestServer(app) as server, OwnGateway(str(server.make_url("")), store, fallback=fallback) as source:
        yield source


async def fetch_absence(source: OwnGateway) -> object:
    with pytest.raises(Retry) as raised:
        await source.fetch(ROOT.cid, max_bytes=MIB)
    return raised.value.details["is_absent"]


async def test_service_waits_for_a_pending_transfer_and_then_reads_its_own_store() -> None:
    def respond() -> str:
        if len(states) == 1:
            store.add(MODEL)
        return states.pop(0)

    store, states = MemoryBlocks(), ["pending", "pending", "stored"]
    async with open_source(store, respond) as source:
        assert await source.prepare(ROOT.cid, max_bytes=MIB) == MIB
        assert await source.fetch(ROOT.cid, max_bytes=MIB) == MODEL  # a further pull would find no state


@pytest.mark.parametrize("state", ["absent", "unavailable", "stored", "invalid", "a later state", None])
async def test_missing_file_is_absent_only_if_the_gateway_says_so(state: object) -> None:
    async with open_source(MemoryBlocks(), lambda: state) as source:
        assert await fetch_absence(source) is (state == "absent")


async def test_file_that_declares_too_many_bytes_is_invalid_even_if_the_rest_is_withheld() -> None:
    def respond() -> str:
        store.blocks[ROOT] = ELSEWHERE.blocks[ROOT]
        return "absent"

    store = MemoryBlocks()
    async with open_source(store, respond) as source:
        with pytest.raises(Invalid, match="oversize"):
            await source.prepare(ROOT.cid, max_bytes=MIB - 1)


async def test_file_is_not_absent_while_one_of_the_services_own_ipfs_gateways_is_down() -> None:
    class Down(MemoryStore):
        async def prepare(self, *_: object, **__: object) -> int:
            raise Retry(Reason.UNAVAILABLE, "no endpoint serves the block", is_absent=False)

    for fallback, is_absent in ((MemoryStore(), True), (Down(), False)):
        async with open_source(MemoryBlocks(), lambda: "absent", fallback) as source:
            assert await fetch_absence(source) is is_absent


async def test_probe_names_the_setting_if_it_points_to_the_public_port() -> None:
    async with open_source(MemoryBlocks(), str) as source:
        with pytest.raises(Retry, match="GATEWAY_URL must be its private port"):
            await source.probe()


async def test_verified_file_is_not_read_again_while_it_is_pinned() -> None:
    store = MemoryBlocks()
    await store.pin(store.add(MODEL), "kept")
    async with open_source(store, lambda: "absent") as source:
        await source.prepare(ROOT.cid, max_bytes=MIB)
        with pytest.raises(Invalid, match="oversize"):
            await source.prepare(ROOT.cid, max_bytes=MIB - 1)
        store.blocks.clear()
        assert await source.prepare(ROOT.cid, max_bytes=MIB) == MIB
        await store.unpin(ROOT)
        with pytest.raises(Retry, match="unavailable"):
            await source.prepare(ROOT.cid, max_bytes=MIB)
