"""Tests of a gateway's denylist, as its peers and its own operator see it."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from services.gateway.files.private import OwnFiles
from services.gateway.files.public import PublicFiles
from services.gateway.handlers import build_middleware
from tests.kit.gateway_files import MIB, FakeCatalog, FakePeer, FakePeers, MemoryBlocks, make_file, run_replicator
from tests.kit.runbooks import create_denylist, take_down
from tests.kit.waiting import until
from zarathustra.store.cid import BlockId
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.pulls import PULLS_PATH
from zarathustra.telemetry.metrics import Metrics


class Gateway:
    def __init__(self) -> None:
        self.store, self.catalog, self.peer = MemoryBlocks(), FakeCatalog(), FakePeer()

    def publish(self, name: str, size: int = 100) -> BlockId:
        return self.peer.store.add(make_file(name, size))

    @asynccontextmanager
    async def run(self, folder: Path) -> AsyncIterator[None]:
        options = {"denylist": create_denylist(folder), "poll_seconds": 0.01}
        async with run_replicator(self.store, self.catalog, FakePeers(self.peer), **options) as self.replicator:
            public = PublicFiles(self.replicator, None, download_bytes=MIB, traffic_bytes=MIB)
            app = web.Application(middlewares=[build_middleware(Metrics("gateway"))])
            app.add_routes([*public.build_routes(), *OwnFiles(self.replicator).build_routes()])
            async with TestClient(TestServer(app)) as self.http:
                await until(lambda: self.replicator.is_ready)
                yield

    async def keeps_only(self, *roots: BlockId) -> None:
        await until(lambda: self.store.pins.keys() == set(roots))

    async def download(self, root: BlockId) -> int:
        return (await self.http.get(f"/ipfs/{root.cid}?format=raw")).status

    async def ask(self, root: BlockId) -> tuple[str, str]:
        """Return what a peer and the gateway's own operator learn about a missing file."""
        lookup = await self.http.get(f"/v1/files/{root.cid}")
        assert lookup.status == 404  # otherwise no client would upload it
        state = "pending"
        while state == "pending":
            state = (await (await self.http.post(f"{PULLS_PATH}/{root.cid}?max_bytes={MIB}")).json())["state"]
        return (await lookup.json(content_type=None))["reason"], state


async def test_takedown_spares_only_shared_and_bonded_files(tmp_path: Path) -> None:
    gateway = Gateway()
    data, (shared, model, architecture) = gateway.publish("data", MIB), map(gateway.publish, "abc")
    metadata = gateway.peer.store.add(json.dumps({"links": [shared.cid]}).encode())
    gateway.catalog.open(shared)
    listed = gateway.catalog.create(data, metadata=metadata, architecture_cid=architecture.cid)
    gateway.catalog.settle(listed, 0)
    gateway.catalog.reveal(listed, model)
    async with gateway.run(tmp_path):
        await gateway.keeps_only(data, shared, model, architecture, metadata)
        gateway.store.pins[data] = format_pin_name(1, 1_000)  # as a validator does
        take_down(tmp_path, PROJECT=listed)
        await gateway.keeps_only(shared, model, architecture)
        assert {await gateway.download(one) for one in gateway.replicator.site.inventory.files[data].blocks} == {451}
        assert {await gateway.download(one) for one in (shared, model, architecture)} == {200}
        gateway.store.collect_garbage()
        assert await gateway.ask(data) == ("taken_down", "unavailable")

        gateway.catalog.settle(listed)
        await gateway.keeps_only(shared, architecture)
        (tmp_path / "denylist.txt").write_text("")
        await gateway.keeps_only(data, shared, model, architecture, metadata)


async def test_listed_model_that_nobody_has_is_not_absent(tmp_path: Path) -> None:
    gateway, model = Gateway(), MemoryBlocks().add(b"deleted everywhere")
    gateway.catalog.reveal(gateway.catalog.open(gateway.publish("baseline"), is_competition=True), model)

    async def is_absent() -> bool:
        return await gateway.ask(model) == ("not_found", "absent")

    async with gateway.run(tmp_path):
        await until(is_absent)
        take_down(tmp_path, CID=model.cid)
        await until(lambda: gateway.replicator.takedown.listed)
        assert await gateway.ask(model) == ("taken_down", "unavailable")
        assert await gateway.download(model) == 451


async def test_new_project_cannot_shelter_a_listed_file_as_its_baseline(tmp_path: Path) -> None:
    gateway = Gateway()
    gateway.catalog.change(gateway.catalog.create(file := gateway.publish("listed")), is_competition=True)
    async with gateway.run(tmp_path):
        await gateway.keeps_only(file)
        take_down(tmp_path, CID=file.cid)
        await gateway.keeps_only()
        assert await gateway.download(file) == 451
