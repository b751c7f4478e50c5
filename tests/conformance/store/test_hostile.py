"""Tests for the IPFS fetcher against loopback servers that fail, hang, stall, redirect, compress or lie."""

import asyncio
import gzip
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.kit.store.dags import Dag
from tests.kit.store.hostile import (
    Behaviour,
    answering,
    cut_short,
    drip,
    fail_without_end,
    gzip_bomb,
    hang_up,
    hostile_server,
    send_without_end,
    stay_silent,
    talk_nonsense,
)
from tests.kit.store.samples import make_content
from tests.kit.store.stores import serve_store
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.cid import BlockId
from zarathustra.store.endpoints import Endpoint, EndpointKind, rpc_endpoint
from zarathustra.store.fetch import Fetcher, FetchLimits
from zarathustra.store.unixfs import CHUNK_BYTES, MAX_BLOCK_BYTES, build_file, compute_cid
from zarathustra.store.writer import Writer

LIMITS = FetchLimits(slow_seconds=10)
DATA = make_content(3 * CHUNK_BYTES + 1)
BLOCKS: dict[BlockId, bytes] = {}
ROOT = build_file(DATA, BLOCKS.__setitem__).block_id
SOCKET_BUFFERS = 16 << 20  # what the kernel may accept from an endless sender after the client stopped reading
MISSING = b'{"Message":"block was not found locally (offline): ipld: could not find b","Code":0,"Type":"error"}'

FAILURES = {
    "404 for every path": (answering("404 Not Found", b"404 page not found"), "refused"),
    "proxy without its server": (answering("502 Bad Gateway"), "refused"),
    "proxy's words": (answering("500 No", b"<html>upstream not found</html>"), "refused"),
    "throttled": (answering("429 Too Many Requests"), "throttled"),
    "forbidden in Kubo's words": (answering("403 Forbidden", MISSING), "refused"),
    "compressed error": (answering("500 No", gzip.compress(MISSING), "Content-Encoding: gzip"), "refused"),
    "another error": (answering("500 Internal Server Error", b'{"Message":"disk on fire"}'), "refused"),
    "endless error": (fail_without_end, "refused"),
    "forbidden": (answering("403 Forbidden"), "refused"),
    "redirect": (answering("302 Found", b"", "Location: http://127.0.0.1:1/"), "refused"),
    "gzip": (gzip_bomb, "wrong_bytes"),
    "partial content": (answering("206 Partial Content", b"x"), "refused"),
    "wrong bytes": (answering("200 OK", b"other bytes"), "wrong_bytes"),
    "nothing": (answering("200 OK"), "wrong_bytes"),
    "endless": (send_without_end, "too_large"),
    "hang up": (hang_up, "unreachable"),
    "nonsense": (talk_nonsense, "unreachable"),
    "cut short": (cut_short, "unreachable"),
}
failing = pytest.mark.parametrize(("behaviour", "word"), FAILURES.values(), ids=FAILURES.keys())


@asynccontextmanager
async def serve_blocks(directory: Path, blocks: Mapping[BlockId, bytes]) -> AsyncIterator[str]:
    """Start an IPFS node that stores the given blocks, and yield its URL."""
    with DirectoryBlocks(directory) as kept:
        for block_id, block in blocks.items():
            kept.put(block_id, block)
    async with serve_store(directory) as url:
        yield url


@pytest.fixture
async def honest(tmp_path: Path) -> AsyncIterator[str]:
    """Start a well-behaved node that stores the test file, and yield its URL."""
    async with serve_blocks(tmp_path, BLOCKS) as url:
        yield url


@failing
@pytest.mark.parametrize("kind", EndpointKind)
async def test_fetch_from_a_bad_endpoint_fails_as_unavailable_with_the_cause(
    behaviour: Behaviour, word: str, kind: EndpointKind
) -> None:
    async with hostile_server(behaviour) as hostile, Fetcher([Endpoint(kind, hostile.url)], limits=LIMITS) as fetcher:
        with pytest.raises(Retry) as caught:
            await fetcher.fetch(ROOT.cid, max_bytes=len(DATA))
    assert caught.value.reason is Reason.UNAVAILABLE
    assert str(caught.value.details["answers"]).endswith(f" {word}")
    assert caught.value.details["is_absent"] is False
    assert hostile.sent < MAX_BLOCK_BYTES + SOCKET_BUFFERS


@failing
async def test_bad_endpoint_is_abandoned_after_one_block(honest: str, behaviour: Behaviour, word: str) -> None:
    async with hostile_server(behaviour) as hostile:
        endpoints = [rpc_endpoint(hostile.url), Endpoint(EndpointKind.GATEWAY, honest)]
        async with Fetcher(endpoints, limits=LIMITS) as fetcher:
            assert await fetcher.fetch(ROOT.cid, max_bytes=len(DATA)) == DATA
    assert len(hostile.requests) == 1


async def test_file_prefetched_from_a_gateway_is_cached_on_the_local_node(honest: str, tmp_path: Path) -> None:
    """Otherwise a file that is served slowly the second time would hold the memory that all models share."""
    async with serve_store(tmp_path / "own") as own:
        async with Fetcher([rpc_endpoint(own), Endpoint(EndpointKind.GATEWAY, honest)]) as fetcher:
            assert await fetcher.prepare(ROOT.cid, max_bytes=len(DATA)) == len(DATA)
        async with Fetcher([rpc_endpoint(own)]) as fetcher:
            assert await fetcher.fetch(ROOT.cid, max_bytes=len(DATA)) == DATA


async def test_file_split_across_nodes_is_reassembled(tmp_path: Path) -> None:
    """A node that lacks one block is still asked for the next block."""
    halves = [dict([*BLOCKS.items()][number::2]) for number in range(2)]
    async with serve_blocks(tmp_path / "0", halves[0]) as first, serve_blocks(tmp_path / "1", halves[1]) as second:
        for order in ((first, second), (second, first)):
            limits = FetchLimits(parallel_blocks=1)
            async with Fetcher([rpc_endpoint(url) for url in order], limits=limits) as fetcher:
                assert await fetcher.fetch(ROOT.cid, max_bytes=len(DATA)) == DATA


@pytest.mark.parametrize("kind", EndpointKind)
async def test_file_that_the_store_lacks_is_absent(honest: str, kind: EndpointKind) -> None:
    async with Fetcher([Endpoint(kind, honest)]) as fetcher:
        await fetcher.probe()
        with pytest.raises(Retry) as caught:
            await fetcher.fetch(compute_cid(b"y"), max_bytes=1)
    assert caught.value.details["is_absent"] is True


async def test_gateway_endpoint_receives_raw_block_requests() -> None:
    block_id = build_file(b"x", lambda _block_id, _block: None).block_id
    async with hostile_server(answering("200 OK", b"x")) as gateway:
        async with Fetcher([Endpoint(EndpointKind.GATEWAY, gateway.url)], limits=LIMITS) as fetcher:
            assert await fetcher.fetch_block(block_id) == b"x"
        assert gateway.requests[0].startswith(f"GET /ipfs/{block_id.cid}?format=raw ")
        assert "\r\nAccept: application/vnd.ipld.raw\r\n" in gateway.requests[0]


async def test_probe_fails_only_if_the_local_node_is_unhealthy(honest: str) -> None:
    async with Fetcher([rpc_endpoint(honest)], limits=LIMITS) as fetcher:
        await fetcher.probe()
    for behaviour, answer in ((answering("403 Forbidden"), "status 403"), (hang_up, "ServerDisconnectedError")):
        async with hostile_server(behaviour) as node, Fetcher([rpc_endpoint(node.url)], limits=LIMITS) as fetcher:
            with pytest.raises(Retry) as caught:
                await fetcher.probe()
            assert (caught.value.reason, caught.value.details["answer"]) == (Reason.UNAVAILABLE, answer)


async def test_using_a_closed_fetcher_raises_runtime_error(honest: str) -> None:
    fetcher = Fetcher([rpc_endpoint(honest)], limits=LIMITS)
    async with fetcher:
        await fetcher.probe()
    for asking in (fetcher.probe(), fetcher.fetch_block(ROOT)):
        with pytest.raises(RuntimeError, match="context manager"):
            await asking


async def test_refused_connection_is_reported_as_unreachable_not_absent() -> None:
    async with hostile_server(hang_up) as gone:
        pass
    async with Fetcher([rpc_endpoint(gone.url)], limits=LIMITS) as fetcher:
        with pytest.raises(Retry) as caught:
            await fetcher.fetch(ROOT.cid, max_bytes=len(DATA))
    assert str(caught.value.details["answers"]).endswith(" unreachable")
    assert caught.value.details["is_absent"] is False


@pytest.mark.parametrize("behaviour", [stay_silent, drip])
async def test_fetch_ends_at_the_total_deadline_if_every_endpoint_stalls(behaviour: Behaviour) -> None:
    limits = FetchLimits(block_seconds=30, total_seconds=0.3)
    async with hostile_server(behaviour) as hostile, Fetcher([rpc_endpoint(hostile.url)], limits=limits) as fetcher:
        async with asyncio.timeout(5):
            with pytest.raises(Retry) as caught:
                await fetcher.fetch(ROOT.cid, max_bytes=len(DATA))
    assert caught.value.details["seconds"] == 0.3


async def test_fetcher_sends_no_cookies_and_requests_uncompressed_bytes() -> None:
    behaviour = answering("404 Not Found", b"", "Set-Cookie: track=me")
    async with hostile_server(behaviour) as hostile:
        named = hostile.url.replace("127.0.0.1", "localhost")  # clients store no cookies for IP addresses
        async with Fetcher([rpc_endpoint(named)], limits=LIMITS) as fetcher:
            for _ in range(2):
                with pytest.raises(Retry):
                    await fetcher.fetch(ROOT.cid, max_bytes=len(DATA))
    assert len(hostile.requests) == 2
    assert not any("\ncookie:" in head.lower() for head in hostile.requests)
    assert all("\naccept-encoding: identity" in head.lower() for head in hostile.requests)


async def test_proxy_environment_variables_are_ignored(honest: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async with hostile_server(hang_up) as proxy:
        monkeypatch.setenv("HTTP_PROXY", proxy.url)
        monkeypatch.delenv("NO_PROXY", raising=False)
        async with Fetcher([rpc_endpoint(honest)], limits=LIMITS) as fetcher:
            assert await fetcher.fetch(ROOT.cid, max_bytes=len(DATA)) == DATA
            await Writer(honest.replace("127.0.0.1", "localhost"), source=fetcher).pin(ROOT.cid)
    assert proxy.requests == []


async def test_small_dag_declaring_terabytes_is_rejected_after_its_root(tmp_path: Path) -> None:
    dag = Dag()
    leaf = dag.leaf(b"ab")
    branch = dag.branch([leaf] * 4000, [60 << 30] * 4000)
    assert len(dag.blocks[branch]) < 300_000
    del dag.blocks[leaf]  # fetching the leaf would fail as unavailable
    async with serve_blocks(tmp_path, dag.blocks) as url, Fetcher([rpc_endpoint(url)], limits=LIMITS) as fetcher:
        with pytest.raises(Invalid, match=r"^oversize:"):
            await fetcher.fetch(branch.cid, max_bytes=64 << 20)
