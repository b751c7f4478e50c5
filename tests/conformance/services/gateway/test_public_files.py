"""Tests of the limits on a gateway's public port."""

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer
from aiohttp.typedefs import Handler

from services.gateway.files.public import MAX_READING, MAX_SENDING, PublicFiles, Sending
from services.gateway.files.uploads import FileUploads
from services.gateway.handlers import build_middleware
from tests.kit.drop_box import FREE
from tests.kit.gateway_files import MIB, FakeCatalog, FakePeers, MemoryBlocks, make_file, run_replicator
from tests.kit.simulated_time import simulate
from tests.kit.waiting import until
from zarathustra.core.retention import Tier
from zarathustra.runtime.uploads.manifest import compute_manifest
from zarathustra.runtime.uploads.receiver import Receiver
from zarathustra.runtime.uploads.spool import Spool
from zarathustra.store.cid import BlockId, Codec, compute_block_id
from zarathustra.store.dag_pb import Link, encode_branch
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.telemetry.metrics import Metrics

ARCHIVED, PENDING, LOST = (make_file(name, CHUNK_BYTES) for name in ("archived", "pending", "lost"))


class Port:
    """The public port of a gateway that holds ARCHIVED and PENDING. The chain also names LOST."""

    def __init__(self) -> None:
        self.store = MemoryBlocks()
        self.arrived = 0

    @web.middleware
    async def count(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        self.arrived += 1
        return await handler(request)

    async def add(self, data: bytes, *, is_pinned: bool) -> str:
        assert not is_pinned
        return self.store.add(data).cid

    @asynccontextmanager
    async def open(self, *, download_bytes: int = 1 << 30, traffic_bytes: int = 1 << 30) -> AsyncIterator[Port]:
        self.catalog = catalog = FakeCatalog()
        catalog.change(catalog.open(self.store.add(ARCHIVED)), ended_at=1)
        catalog.open(MemoryBlocks().add(LOST))
        catalog.create(self.store.add(PENDING))
        async with run_replicator(self.store, catalog, FakePeers(), {Tier.ACTIVE: 0}, unpaid_bytes=MIB) as running:
            await until(lambda: running.is_ready and len(self.store.pins) == 2)
            self.replicator = running
            files = PublicFiles(
                running, FREE.address_header, download_bytes=download_bytes, traffic_bytes=traffic_bytes
            )
            app = web.Application(middlewares=[self.count, build_middleware(Metrics("gateway"))])
            uploads = FileUploads(running, Receiver(Spool(), FREE.address_bytes, FREE.address_header), self, FREE)
            app.add_routes([*files.build_routes(), *uploads.build_routes()])
            async with TestClient(TestServer(app)) as self.http:
                yield self

    async def ask(self, path: str, body: bytes | None = None, *, client: int = 1) -> int | str:
        """Return the status of a successful request, or else the reason for its refusal."""
        method, headers = "GET" if body is None else "POST", {"X-Real-IP": f"192.0.2.{client}"}
        async with self.http.request(method, path, data=body, headers=headers) as response:
            assert response.headers["Access-Control-Allow-Origin"] == "*"
            return response.status if response.ok else (await response.json(content_type=None))["reason"]

    async def download(self, content: bytes, *, client: int = 1) -> int | str:
        return await self.ask(f"/ipfs/{compute_cid(content)}?format=raw", client=client)


async def test_bad_requests_are_refused_with_their_reason() -> None:
    refusals = {
        "/v1/files/nonsense": "bad_cid",
        f"/ipfs/{compute_cid(ARCHIVED)}": "bad_argument",
        "/v1/files?bytes=x": "incomplete_request",
        f"/v1/files?bytes={2 << 30}": "oversize",
        f"/v1/files?bytes={2 * MIB}": "store_full",
        "/v1/files?competition=1": "store_full",
        "/v1/files?competition=yes": "bad_argument",
        f"/v1/files?bytes={MIB}": 200,
    }
    async with Port().open() as port:
        assert {path: await port.ask(path) for path in refusals} == refusals


async def test_owner_is_promised_no_room_while_the_temporary_folder_is_full(monkeypatch) -> None:
    usage = shutil.disk_usage(".")._replace(free=MIB - 1)
    monkeypatch.setattr(shutil, "disk_usage", lambda _folder: usage)
    async with Port().open() as port:
        assert [await port.ask(f"/v1/files?bytes={size}") for size in (MIB - 1, MIB)] == [200, "store_full"]


async def test_block_in_the_store_is_not_served_unless_the_chain_names_its_file() -> None:
    async with Port().open() as port:
        port.store.add(b"an unrevealed model")
        assert [await port.download(content) for content in (b"an unrevealed model", ARCHIVED)] == ["not_found", 200]


async def test_blocks_that_prove_the_file_of_an_open_task_malformed_are_served() -> None:
    """Otherwise operators that have them would never agree with those that find the file absent."""
    leaf = compute_block_id(Codec.DAG_PB, b"malformed")
    branch = encode_branch([Link(leaf, 9)], [9], version=1)
    root = compute_block_id(Codec.DAG_PB, branch)

    async def is_served() -> bool:
        return [await port.ask(f"/ipfs/{one.cid}?format=raw") for one in (root, leaf)] == [200, 200]

    async with Port().open() as port:
        port.store.blocks |= {root: branch, leaf: b"malformed"}
        assert await port.ask(f"/v1/files/{root.cid}") == await port.ask(f"/ipfs/{root.cid}?format=raw") == "not_found"
        port.catalog.create(root)
        await port.replicator.note_stored(port.store.add(PENDING))  # wakes it up
        await until(is_served)
        assert await port.ask(f"/v1/files/{root.cid}") == 206


async def test_named_file_can_be_uploaded_again_when_the_unpaid_budget_is_full() -> None:
    named = f"/v1/files?cid={compute_cid(LOST)}"
    async with Port().open() as port:
        assert [await port.ask("/v1/files", body) for body in (b"first", b"second")] == [201, "store_full"]
        assert await port.ask(f"/v1/files?cid={compute_cid(b'second')}", b"second") == "store_full"
        assert [await port.ask(named, body) for body in (b"second", LOST)] == ["cid_mismatch", 201]
        assert await port.download(LOST) == 200


async def test_gateway_does_not_deny_a_file_while_it_starts() -> None:
    async with Port().open() as port:
        port.replicator.is_ready = False
        assert await port.ask(f"/v1/files/{compute_cid(b'a model')}") == "unavailable"


async def test_holder_check_notices_that_the_store_has_lost_the_file() -> None:
    path = f"/v1/files/{compute_cid(ARCHIVED)}"
    async with Port().open() as port:
        assert await port.ask(path) == 200
        port.store.blocks.clear()
        assert await port.ask(path) == "not_found"


async def test_gateway_that_is_behind_the_chain_does_not_deny_a_file_in_its_store() -> None:
    async with Port().open() as port:
        path = f"/v1/files/{port.store.add(b'a model from before a restart').cid}"
        port.catalog.unknown = 1
        assert await port.ask(path) == "unavailable"


async def test_used_up_quotas_stop_only_finished_projects_even_for_the_same_address() -> None:
    async with Port().open(download_bytes=CHUNK_BYTES, traffic_bytes=2 * CHUNK_BYTES) as port:
        await port.ask(f"/v1/files?cid={compute_cid(LOST)}", LOST)  # its project is open, but has no open task
        answers = [await port.download(ARCHIVED, client=client) for client in (1, 1, 2, 3)]
        assert answers == [200, "too_many_requests", 200, "too_many_requests"]
        assert set(await asyncio.gather(*map(port.download, [PENDING, LOST] * 40))) == {200}


async def test_request_does_not_wait_behind_the_whole_queue_of_another_address() -> None:
    async def find_slowly(block_id: BlockId) -> bytes | None:
        if block_id in port.store.pins:
            order.append(block_id.cid)
            await resumed.wait()
        return port.store.blocks.get(block_id)

    order, resumed, flood = list[str](), asyncio.Event(), 5 * MAX_READING
    async with Port().open() as port:
        port.store.find_block = find_slowly
        requests = [asyncio.create_task(port.download(PENDING)) for _ in range(flood)]
        await until(lambda: port.arrived == flood)
        requests.append(asyncio.create_task(port.download(ARCHIVED, client=2)))
        await until(lambda: port.arrived > flood)
        resumed.set()
        assert set(await asyncio.gather(*requests)) == {200}
    assert order.index(compute_cid(ARCHIVED)) == MAX_READING


@pytest.mark.parametrize("newcomer", ["proxy", "another address"])
def test_slow_readers_that_hold_every_slot_give_way(newcomer: str) -> None:
    async def read_slowly(sending: Sending, client: str) -> None:
        async with sending.hold(client):
            await asyncio.sleep(10)

    async def run() -> None:
        sending = Sending()
        clients = ["modest", *["proxy"] * (MAX_SENDING - 1), newcomer]
        ends = await asyncio.gather(*(read_slowly(sending, client) for client in clients), return_exceptions=True)
        assert {number: type(end) for number, end in enumerate(ends) if end} == {1: TimeoutError}

    simulate(run())


@pytest.mark.parametrize("method", ["GET", "HEAD"])
async def test_raw_blocks_follow_the_trustless_gateway_specification(method: str) -> None:
    cid, missing, raw = compute_cid(PENDING), compute_cid(LOST), "application/vnd.ipld.raw"
    expected = {
        "Content-Type": raw,
        "Content-Length": str(len(PENDING)),
        "Content-Disposition": f'attachment; filename="{cid}.bin"',
        "Cache-Control": "public, max-age=29030400, immutable",
        "Etag": f'"{cid}.raw"',
        "X-Content-Type-Options": "nosniff",
    }
    cases = [
        ("bafkqaaa?format=raw", {}, 200),
        (f"{cid}?format=raw", {"Accept": "application/vnd.ipld.car"}, 200),
        (f"{cid}?format=car", {"Accept": raw}, 400),
        ("nonsense?format=raw", {}, 400),
        (f"{cid}?format=raw", {"If-None-Match": f'"other", W/"{cid}.raw"'}, 304),
        (f"{cid}?format=raw", {"If-None-Match": '"other"', "Cache-Control": "only-if-cached"}, 200),
        (f"{missing}?format=raw", {"If-None-Match": "*"}, 404),
        (f"{missing}?format=raw", {"Cache-Control": "only-if-cached"}, 412),
    ]
    async with Port().open() as port:
        response = await port.http.request(method, f"/ipfs/{cid}", headers={"Accept": raw})
        assert {name: response.headers.get(name) for name in expected} == expected
        assert await response.read() == (PENDING if method == "GET" else b"")
        for path, headers, status in cases:
            assert (await port.http.request(method, f"/ipfs/{path}", headers=headers)).status == status, (path, headers)
        named = await port.http.request(method, f"/ipfs/{cid}", params={"format": "raw", "filename": 'é"\n.x'})
        assert named.headers["Content-Disposition"] == "attachment; filename=\"___.x\"; filename*=UTF-8''%C3%A9%22%0A.x"


async def test_file_of_another_project_needs_no_upload_while_the_store_keeps_it() -> None:
    base = make_file("base", MIB)
    manifest = compute_manifest(base).encode()
    async with Port().open() as port:
        port.catalog.create(root := port.store.add(base))
        await port.replicator.note_stored(root)
        await until(lambda: root in port.store.pins)
        assert await port.ask("/v1/files/blocks", manifest) == 201
        port.store.pins.clear()
        port.replicator.site.unpaid.uploads.clear()
        assert await port.ask("/v1/files/blocks", manifest) == 202
