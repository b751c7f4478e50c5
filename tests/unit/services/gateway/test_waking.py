"""An idle gateway reads the chain before it takes an upload, and not for its peers' routine requests."""

import asyncio

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from services.gateway.waking import build_waking_middleware
from tests.kit.gateway_files import FakeCatalog, FakePeers, MemoryBlocks, run_replicator
from tests.kit.simulated_time import START_S, simulate
from zarathustra.core.types import BlockNumber
from zarathustra.operator.chain_state.head import AWAKE_SECONDS, BlockClock
from zarathustra.system.loop_clock import get_time


@pytest.mark.parametrize(
    ("method", "path", "wakes"),
    [
        ("POST", "/v1/files", True),
        ("GET", "/v1/files", True),
        ("GET", "/v1/files/uploaded", True),
        ("GET", "/v1/files/lost", False),
        ("GET", "/v1/records", False),
    ],
)
def test_idle_gateway_displaces_no_upload_until_a_request_wakes_it(method: str, path: str, wakes: bool) -> None:
    store, catalog = MemoryBlocks(), FakeCatalog()
    roots = {"uploaded": store.add(b"uploaded"), "lost": MemoryBlocks().add(b"lost")}
    root = roots.get(path.rpartition("/")[2])
    names = {"cid": root.cid} if root else {}

    async def fetch_head() -> BlockNumber:
        catalog.head = BlockNumber(int(get_time() - START_S) // 12)
        return catalog.head

    async def play() -> None:
        clock = BlockClock(fetch_head, poll_seconds=2)
        running = asyncio.create_task(clock.run(asyncio.Event()))
        async with run_replicator(store, catalog, FakePeers(), clock=clock) as replicator:
            await replicator.note_stored(roots["uploaded"])
            await asyncio.sleep(AWAKE_SECONDS + 32)
            assert not replicator.site.unpaid.may_displace
            wake = build_waking_middleware(clock, replicator)
            await wake(make_mocked_request(method, path, match_info=names), lambda _: asyncio.sleep(0, web.Response()))
            assert replicator.site.unpaid.may_displace == wakes
        running.cancel()

    simulate(play())
