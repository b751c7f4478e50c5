"""HTTP tests for the upload service on the embedded store: accepted uploads, quotas and abusive requests."""

import asyncio
import gzip
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import aiohttp
import numpy as np
import pytest
from structlog.testing import capture_logs

from services.gateway.handlers import Quotas
from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import OWNER, PROJECT, build_params, store_project
from tests.kit.drop_box import FREE, serve_drop_box
from tests.kit.full_disk import limit_files
from tests.kit.metrics import count
from tests.kit.scoring.artefacts import SQUARE, encode_tensors, square_parameters, square_tensors
from tests.kit.store.stores import SPACE, serve_store
from tests.kit.waiting import until, within
from zarathustra.core.types import Address
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import compute_max_bytes
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.runtime.web.problems import PROBLEM_TYPE
from zarathustra.store.endpoints import gateway_endpoint, rpc_endpoint
from zarathustra.store.fetch import Fetcher
from zarathustra.store.space import SpaceLimits
from zarathustra.store.unixfs import compute_cid
from zarathustra.store.writer import NoSource, Writer
from zarathustra.telemetry.metrics import Metrics

PARAMETERS = square_parameters()
LIMIT = compute_max_bytes(parse_architecture(SQUARE).tensors) + MAX_OVERHEAD_BYTES
PATH = f"/v1/projects/{PROJECT}/submissions"


@dataclass
class Site:
    """A running upload service and the content store behind it."""

    url: str
    store_url: str
    metrics: Metrics
    session: aiohttp.ClientSession

    async def put(self, body: Any, path: str = PATH, **headers: str) -> tuple[int, dict[str, Any]]:
        async with self.session.post(self.url + path, data=body, headers=headers) as response:
            return response.status, await response.json(content_type=None)

    async def count_blocks(self) -> int:
        async with self.session.post(f"{self.store_url}/api/v0/repo/stat") as response:
            return int(json.loads(await response.text())["NumObjects"])

    @asynccontextmanager
    async def send_raw(self, head: str) -> AsyncIterator[asyncio.StreamReader]:
        """Upload the weights with raw HTTP headers that no client library would send. Disconnect on exit."""
        host, port = self.url.removeprefix("http://").split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(f"POST {PATH} HTTP/1.1\r\nHost: box\r\n{head}\r\n\r\n".encode() + PARAMETERS)
        try:
            yield reader
        finally:
            writer.close()


@asynccontextmanager
async def open_site(
    directory: Path, quotas: Quotas = FREE, owners: tuple[Address, ...] = (), space: SpaceLimits = SPACE
) -> AsyncIterator[Site]:
    """Start an upload service and a store for one project on a fake chain."""
    async with (
        serve_store(directory, space) as store_url,
        aiohttp.ClientSession() as session,
        Fetcher([rpc_endpoint(store_url)]) as artefacts,
    ):
        writer, node = Writer(store_url, source=NoSource()), ContractNode()
        store_project(node, build_params(architecture_cid=await writer.add(SQUARE)))
        async with serve_drop_box(node.rpc, DEPLOYMENT, artefacts, writer, quotas=quotas, owners=owners) as (
            url,
            runtime,
        ):
            yield Site(url, store_url, runtime.metrics, session)


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    async with open_site(tmp_path) as opened:
        yield opened


async def test_valid_parameters_are_stored_but_not_pinned(site: Site) -> None:
    assert await site.put(PARAMETERS) == (201, {"cid": compute_cid(PARAMETERS)})
    async with Fetcher([gateway_endpoint(site.store_url)]) as gateway:
        assert await gateway.fetch(compute_cid(PARAMETERS), max_bytes=LIMIT) == PARAMETERS
    async with site.session.post(f"{site.store_url}/api/v0/pin/ls") as response:
        assert compute_cid(PARAMETERS) not in await response.text()


@pytest.mark.parametrize(
    ("body", "headers", "status", "reason"),
    [
        (b"", {}, 400, "bad_header"),
        (b"PK\x03\x04" + bytes(100), {}, 400, "bad_header"),
        (encode_tensors(square_tensors() | {"more": np.zeros(1)}), {}, 400, "bad_shape"),
        (encode_tensors(square_tensors(noise=float("nan"))), {}, 400, "not_finite"),
        (bytes(LIMIT + 1), {}, 413, "oversize"),
        (gzip.compress(bytes(LIMIT)), {"Content-Encoding": "gzip"}, 413, "oversize"),
    ],
)
async def test_invalid_upload_stores_nothing(
    site: Site, body: bytes, headers: dict[str, str], status: int, reason: str
) -> None:
    before = await site.count_blocks()
    answered, problem = await site.put(body, **headers)
    assert (answered, problem["reason"]) == (status, reason)
    assert await site.count_blocks() == before


async def test_upload_reports_a_full_disk(site):
    with limit_files(1):
        status, problem = await site.put(PARAMETERS)
    assert (status, problem["reason"]) == (503, "store_full")


async def test_no_room_is_promised_while_the_temporary_folder_is_full(site, monkeypatch):
    async def ask(size):
        async with site.session.get(f"{site.url}/v1/projects/{PROJECT}?bytes={size}") as response:
            return response.status

    assert await ask(LIMIT) == 200
    usage = shutil.disk_usage(".")._replace(free=LIMIT - 1)
    monkeypatch.setattr(shutil, "disk_usage", lambda _folder: usage)  # the content store does not ask this way
    with capture_logs() as logged:
        assert await ask(LIMIT) == 503
    assert "No room for an upload" in [line["event"] for line in logged]


async def test_oversized_upload_is_rejected_before_the_body_is_read(site: Site) -> None:
    async with site.send_raw(f"Content-Length: {LIMIT + 1}") as answer:
        assert b"413" in await within(answer.readline())


async def test_upload_without_a_content_length_is_rejected(site: Site) -> None:
    async def iter_pieces() -> AsyncIterator[bytes]:
        yield PARAMETERS

    status, problem = await site.put(iter_pieces())
    assert (status, problem["reason"]) == (408, "incomplete_request")


async def test_aborted_upload_stores_nothing(site: Site) -> None:
    before = await site.count_blocks()
    async with site.send_raw(f"Content-Length: {len(PARAMETERS) + 1}"):
        pass
    await until(lambda: count(site.metrics, "refused_requests_total", reason="incomplete_request") == 1)
    assert await site.count_blocks() == before


@pytest.mark.parametrize("project", ["8", "-1", "x", "4294967296", "1" * 5_000])
async def test_unknown_project_is_not_found(site: Site, project: str) -> None:
    status, problem = await site.put(PARAMETERS, f"/v1/projects/{project}/submissions")
    assert (status, problem["reason"]) == (404, "not_found")


async def test_project_of_another_owner_is_not_served(tmp_path: Path) -> None:
    async with open_site(tmp_path, owners=(Address(b"\x99" * 20),)) as site:
        assert (await site.put(PARAMETERS))[0] == 404
    async with open_site(tmp_path, owners=(OWNER,)) as site:
        response = await site.session.get(f"{site.url}/v1/projects/{PROJECT}")
        assert await response.json() == {"max_bytes": LIMIT}


@pytest.mark.parametrize(
    ("length", "status"), [(len(PARAMETERS), 200), (len(PARAMETERS) + 1, 429), (LIMIT + 1, 413), ("-1", 408)]
)
@pytest.mark.parametrize("share", ["address_bytes", "project_bytes"])
async def test_project_endpoint_reports_available_capacity_before_an_upload(
    tmp_path: Path, share: str, length: int | str, status: int
) -> None:
    async with open_site(tmp_path, replace(FREE, **{share: RateLimiter(len(PARAMETERS))})) as site:
        for _ in range(2):  # checking the quota does not consume it
            async with site.session.get(f"{site.url}/v1/projects/{PROJECT}?bytes={length}") as response:
                assert response.status == status
        assert (await site.put(PARAMETERS))[0] == 201


async def test_project_endpoint_reports_an_almost_full_store_before_an_upload(tmp_path: Path) -> None:
    space = SpaceLimits(quota_bytes=len(SQUARE) + len(PARAMETERS) - 1, min_free_bytes=0)
    async with open_site(tmp_path, space=space) as site:
        for length, status in ((len(PARAMETERS) - 1, 200), (len(PARAMETERS), 503)):
            async with site.session.get(f"{site.url}/v1/projects/{PROJECT}?bytes={length}") as response:
                assert response.status == status


@pytest.mark.parametrize("share", ["requests", "address_bytes", "project_bytes"])
async def test_exhausted_quota_blocks_only_its_own_client_or_project(tmp_path: Path, share: str) -> None:
    only_one = RateLimiter(1 if share == "requests" else len(PARAMETERS))
    async with open_site(tmp_path, replace(FREE, **{share: only_one})) as site:
        addresses = ("192.0.2.1", "192.0.2.1", "192.0.2.2")
        statuses = [(await site.put(PARAMETERS, **{"X-Real-IP": address}))[0] for address in addresses]
    assert statuses == [201, 429, 429 if share == "project_bytes" else 201]


async def test_unsent_bytes_of_an_aborted_upload_do_not_count_against_the_quota(tmp_path: Path) -> None:
    """Contributors do this before they pay, to check that a proxy accepts a file of that size."""
    async with open_site(tmp_path, replace(FREE, address_bytes=RateLimiter(len(PARAMETERS)))) as site:
        async with site.send_raw(f"Content-Length: {len(PARAMETERS)}"):
            pass
        assert (await site.put(PARAMETERS))[0] == 201


async def test_slow_uploads_from_many_addresses_do_not_block_another(site: Site) -> None:
    async with AsyncExitStack() as slow:
        for number in range(64):
            head = f"X-Real-IP: 192.0.2.{number}\r\nContent-Length: {len(PARAMETERS) + 1}"
            await slow.enter_async_context(site.send_raw(head))
        assert (await site.put(PARAMETERS, **{"X-Real-IP": "192.0.2.200"}))[0] == 201


@pytest.mark.parametrize(("path", "status"), [("/v1/project/1", 404), (f"/v1/projects/{PROJECT}", 405)])
async def test_unknown_route_or_method_returns_problem_json_with_cors_headers(
    site: Site, path: str, status: int
) -> None:
    async with site.session.post(site.url + path) as response:
        assert response.headers["Access-Control-Allow-Origin"] == "*"
        assert (response.status, (await response.json(content_type=PROBLEM_TYPE))["status"]) == (status, status)
