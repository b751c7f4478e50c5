"""Tests of block uploads over HTTP: bad blocks, later attempts, proxies, and servers that are too old."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from random import Random

import pytest
from aiohttp import web

from services.gateway.handlers import build_middleware
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.nginx import serve_nginx
from tests.kit.uploads import Uplink
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.gateways.upload_service import UploadService
from zarathustra.relaying.client import RelayerClient
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.runtime.uploads.manifest import compute_manifest
from zarathustra.runtime.uploads.receiver import MAX_CHECKS, Receiver, build_upload_routes, read_announcement
from zarathustra.runtime.uploads.spool import Spool
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.system.http_client import HttpClient, Timeouts
from zarathustra.telemetry.metrics import Metrics

FILE = Random(0).randbytes(5 * CHUNK_BYTES - 1)
CID, PROJECT = compute_cid(FILE), "/v1/projects/1"


@dataclass
class Server:
    has_blocks: bool = True
    is_store_down: bool = False
    files: list[bytes] = field(default_factory=list)

    @asynccontextmanager
    async def open(self) -> AsyncIterator[str]:
        receiver = Receiver(Spool(), RateLimiter(2 * len(FILE)), "X-Real-IP")

        async def on_file(request: web.Request) -> web.Response:
            async with receiver.receive(await read_announcement(request, default_size=0)) as content:
                if self.is_store_down:
                    raise Retry(Reason.UNAVAILABLE, "the store is down")
                if "wrong" in request.query:
                    raise Invalid(Reason.BAD_DATA, "the file does not fit the request")
                self.files.append(content)
            return web.json_response({"cid": compute_cid(content)})

        whole, blocks = build_upload_routes(f"{PROJECT}/{{route}}", on_file, method="*")
        app = web.Application(middlewares=[build_middleware(Metrics("gateway"))])
        app.add_routes([whole, web.get(PROJECT, on_file), *([blocks, *receiver.build_routes()] * self.has_blocks)])
        async with serve_http(app, "127.0.0.1:0") as port:
            yield f"http://127.0.0.1:{port}"


def connect(url: str) -> UploadService:
    return UploadService(url, 1, may_be_local=True)


async def test_clients_upload_to_an_upload_service_and_a_relayer() -> None:
    async with (server := Server()).open() as url:
        await connect(url).put(FILE, CID)
        await RelayerClient(url, DEPLOYMENT, may_be_local=True).put_labels(1, FILE)
    assert server.files == [FILE, FILE]


async def test_bad_block_is_rejected_and_does_not_replace_a_good_one() -> None:
    async with (server := Server()).open() as url, HttpClient(Timeouts(), guard=None) as http:

        async def post(path: str, body: bytes) -> dict[str, object]:
            return json.loads((await http.request("POST", url + path, body=body, max_bytes=4_096)).body)

        announcement, first = (f"{PROJECT}/submissions/blocks", compute_manifest(FILE).encode()), FILE[:CHUNK_BYTES]
        path = f"/v1/uploads/{(await post(*announcement))['upload']}"
        assert await post(f"{path}/0", first) == {}
        for index, block in [(0, bytes(CHUNK_BYTES)), (0, first[:-1]), (1, first), (1, b"")]:
            assert (await post(f"{path}/{index}", block))["reason"] == "cid_mismatch"
        for index in ("5", "-1", "x", "9" * 5_000):
            assert (await post(f"{path}/{index}", first))["reason"] == "bad_argument"
        assert (await post("/v1/uploads/other/0", first))["reason"] == "not_found"
        assert (await post(*announcement))["missing"] == [1, 2, 3, 4]
        await connect(url).put(FILE, CID)
    assert server.files == [FILE]


async def test_rival_with_the_same_file_can_neither_discard_an_upload_nor_have_it_checked_forever() -> None:
    async with (server := Server()).open() as url, HttpClient(Timeouts(), guard=None) as http:

        async def post(client: int, path: str, body: bytes) -> dict[str, object]:
            headers = {"X-Real-IP": f"192.0.2.{client}"}
            return json.loads(
                (await http.request("POST", url + path, body=body, headers=headers, max_bytes=4_096)).body
            )

        route, manifest = f"{PROJECT}/submissions/blocks", compute_manifest(FILE).encode()
        key = (await post(1, route, manifest))["upload"]
        for index, start in enumerate(range(0, len(FILE), CHUNK_BYTES)):
            await post(1, f"/v1/uploads/{key}/{index}", FILE[start : start + CHUNK_BYTES])
        reasons = [(await post(2, f"{route}?wrong", manifest)).get("reason") for _ in range(MAX_CHECKS + 3)]
        assert await post(1, route, manifest) == {"cid": CID}
    assert (server.files, reasons[-2:]) == ([FILE], ["bad_data", "too_many_requests"])


async def test_blocks_survive_an_outage_of_the_store() -> None:
    async with (server := Server(is_store_down=True)).open() as direct, (link := Uplink()).lead_to(direct) as url:
        with pytest.raises(Retry, match="unavailable"):
            await connect(url).put(FILE, CID)
        server.is_store_down = False
        await connect(url).put(FILE, CID)
    assert (server.files, link.sent < len(FILE) + CHUNK_BYTES) == ([FILE], True)


async def test_server_without_block_uploads_is_called_too_old() -> None:
    async with (server := Server(has_blocks=False)).open() as url:
        for call in (partial(connect(url).probe, len(FILE)), partial(connect(url).put, FILE, CID)):
            with pytest.raises(Retry, match="too old") as caught:
                await call()
            assert caught.value.reason is Reason.DROP_BOX_FAILED
    assert server.files == []


async def test_probe_finds_a_limit_of_nginx_only_if_it_matters() -> None:
    async with Server().open() as direct:
        async with serve_nginx(direct, directives="client_max_body_size 1m;") as url:
            await connect(url).probe(len(FILE))
        async with serve_nginx(direct, directives="client_max_body_size 100k;") as url:
            with pytest.raises(Retry, match="a proxy in front"):
                await connect(url).probe(len(FILE))
