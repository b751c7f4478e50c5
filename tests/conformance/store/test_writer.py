"""Tests for the IPFS writer against nodes that are down, unresponsive or return wrong results."""

import asyncio
import json

import pytest
from aiohttp import web

from tests.kit.store.hostile import Behaviour, answering, cut_short, hang_up, hostile_server, stay_silent, talk_nonsense
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import serve_http
from zarathustra.store.cid import parse_cid
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.store.writer import Writer

OTHER = json.dumps({"Name": "", "Hash": compute_cid(b"other bytes"), "Size": "1"}).encode()
JSON = "Content-Type: application/json"
FAILURES: dict[str, tuple[Behaviour, Reason]] = {
    "silence": (stay_silent, Reason.UNAVAILABLE),
    "hang up": (hang_up, Reason.UNAVAILABLE),
    "nonsense": (talk_nonsense, Reason.UNAVAILABLE),
    "cut short": (cut_short, Reason.UNAVAILABLE),
    "error": (answering("500 No", b'{"Message":"disk full","Code":0,"Type":"error"}', JSON), Reason.UNAVAILABLE),
    "error without JSON": (answering("502 Bad Gateway", b"<html>"), Reason.UNAVAILABLE),
    "empty answer": (answering("200 OK", b"", JSON), Reason.UNAVAILABLE),
    "answer without a name": (answering("200 OK", b"{}", JSON), Reason.UNAVAILABLE),
    "another name": (answering("200 OK", OTHER, JSON), Reason.CID_MISMATCH),
    "a name that is none": (answering("200 OK", b'{"Hash":"x"}', JSON), Reason.CID_MISMATCH),
}


@pytest.mark.parametrize(("behaviour", "reason"), FAILURES.values(), ids=FAILURES.keys())
async def test_node_failure_during_add_is_retryable_and_gives_the_reason(behaviour: Behaviour, reason: Reason) -> None:
    seconds = 0.3 if behaviour is stay_silent else 5
    async with hostile_server(behaviour) as hostile, asyncio.timeout(10):
        with pytest.raises(Retry) as caught:
            await Writer(hostile.url, source=MemoryStore(), answer_seconds=seconds).add(b"some bytes")
    assert caught.value.reason is reason


async def test_refused_connection_during_add_is_retryable() -> None:
    async with hostile_server(hang_up) as gone:
        pass
    with pytest.raises(Retry) as caught:
        await Writer(gone.url, source=MemoryStore()).add(b"some bytes")
    assert caught.value.reason is Reason.UNAVAILABLE


async def test_silent_local_node_makes_pin_retryable_even_if_others_have_the_file() -> None:
    elsewhere = MemoryStore()
    cid = await elsewhere.add(b"some bytes")
    async with hostile_server(stay_silent) as hostile, asyncio.timeout(10):
        with pytest.raises(Retry) as caught:
            await Writer(hostile.url, source=elsewhere, answer_seconds=0.3).pin(cid)
    assert caught.value.reason is Reason.UNAVAILABLE


async def test_add_overrides_the_default_chunker_of_the_node() -> None:
    """Kubo's recommended profile uses 1 MiB chunks, which would change the CID of every file above 256 KiB."""
    asked: list[str] = []
    data = bytes(2 * CHUNK_BYTES)

    async def on_add(request: web.Request) -> web.Response:
        asked.append(request.query_string)
        await request.read()
        is_ours = request.query.get("chunker") == "size-262144" and "max-file-links" in request.query
        return web.json_response({"Name": "", "Hash": compute_cid(data if is_ours else b"otherwise"), "Size": "1"})

    app = web.Application(client_max_size=1 << 24)
    app.add_routes([web.post("/api/v0/add", on_add)])
    async with serve_http(app, "127.0.0.1:0") as port:
        assert await Writer(f"http://127.0.0.1:{port}", source=MemoryStore()).add(data) == compute_cid(data)
    assert ["max-file-links=174" in query for query in asked] == [True]


async def test_pin_is_permanent_if_the_node_does_not_support_pin_names() -> None:
    """Without pin names, another project that needs the file for longer could not see that the pin expires."""
    pins: dict[str, str] = {}

    async def on_pin(request: web.Request) -> web.Response:
        if request.match_info["command"] == "add":
            pins[request.query["arg"]] = request.query.get("name", "")
        return web.json_response({"Pins": list(pins), "Keys": {cid: {"Type": "recursive"} for cid in pins}})

    app = web.Application()
    app.add_routes([web.post("/api/v0/pin/{command}", on_pin)])
    async with serve_http(app, "127.0.0.1:0") as port:
        await Writer(f"http://127.0.0.1:{port}", source=MemoryStore()).pin(
            compute_cid(b"x"), end=format_pin_name(1, 10)
        )
    assert pins == {compute_cid(b"x"): ""}


@pytest.mark.parametrize(("is_pinned", "expected_reads"), [(True, 1), (False, 3)])
async def test_copy_reads_only_the_root_of_a_pinned_file(is_pinned: bool, expected_reads: int) -> None:
    async def on_block(request: web.Request) -> web.Response:
        reads.append(request.query["arg"])
        return web.Response(body=await store.fetch_block(parse_cid(reads[-1])))

    async def on_pins(_: web.Request) -> web.Response:
        return web.json_response({"Keys": {cid: {"Type": "recursive"}} if is_pinned else {}})

    store, app, reads = MemoryStore(), web.Application(), list[str]()
    cid = await store.add(bytes(CHUNK_BYTES + 1))
    app.add_routes([web.post("/api/v0/block/get", on_block), web.post("/api/v0/pin/ls", on_pins)])
    async with serve_http(app, "127.0.0.1:0") as port:
        await Writer(f"http://127.0.0.1:{port}", source=MemoryStore()).copy(cid)
    assert len(reads) == expected_reads
