"""Tests that SSL_CERT_FILE makes every client of a service trust a private certificate authority."""

import asyncio
import os
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import certifi
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from tests.kit.chain.deployment import build_record
from tests.kit.paths import ROOT
from tests.kit.signing.certificates import make_certificates
from zarathustra.runtime.settings import Secret
from zarathustra.sdk.operators.node_probe import probe_nodes
from zarathustra.sdk.operators.service_settings import ServiceSettings
from zarathustra.sdk.operators.settings_check import find_authority_refusal
from zarathustra.signing.address import Certificates
from zarathustra.system.private_authority import find_authority_problem, share_authority_with_requests

# aiohttp reads the variable when it is imported, so the service needs a process of its own.
SERVICE = """
import asyncio, contextlib, dataclasses, sys
from zarathustra.core.errors import Retry
from zarathustra.runtime.lifecycle import run_service
from zarathustra.store.writer import NoSource, Writer
from zarathustra.system.http_client import HttpClient, Timeouts
from zarathustra.telemetry.otlp import QuietSpanExporter

async def start(settings, runtime):
    url = sys.argv[1]
    async with HttpClient(Timeouts(total=30), guard=None) as client:
        await client.request("GET", f"{url}/peer", max_bytes=100)
    with contextlib.suppress(Retry):  # the server is no store
        await Writer(url, source=NoSource()).validate_room(1)
    QuietSpanExporter(f"{url}/traces").export([])

run_service("test", dataclasses.make_dataclass("Settings", []), start)
"""


@asynccontextmanager
async def serve_tls(files: Certificates) -> AsyncIterator[tuple[str, set[str]]]:
    """Yield the URL of a server that refuses every request, and the paths that it was asked for."""
    paths: set[str] = set()

    async def refuse(request: web.BaseRequest) -> web.Response:
        paths.add(request.path)
        return web.Response(status=401)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert_file, files.key_file)
    server = RawTestServer(refuse)
    await server.start_server(ssl=context)
    try:
        yield f"https://127.0.0.1:{server.port}", paths
    finally:
        await server.close()


@pytest.fixture
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Certificates:
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    return make_certificates(tmp_path, "127.0.0.1")


async def test_service_reaches_its_peers_store_and_collector(files: Certificates) -> None:
    async with serve_tls(files) as (url, paths):
        variables = {"SSL_CERT_FILE": str(files.ca_file)}
        service = await asyncio.create_subprocess_exec(sys.executable, "-c", SERVICE, url, env=variables, cwd=ROOT)
        assert await service.wait() == 0
    assert paths == {"/peer", "/api/v0/version", "/traces"}


def test_requests_keeps_the_public_authorities(files: Certificates, monkeypatch: pytest.MonkeyPatch) -> None:
    def load(path: str | Path) -> set[bytes]:
        return set(ssl.create_default_context(cafile=path).get_ca_certs(binary_form=True))

    monkeypatch.setenv("SSL_CERT_FILE", str(files.ca_file))
    with share_authority_with_requests():
        assert load(os.environ["REQUESTS_CA_BUNDLE"]) == load(certifi.where()) | load(files.ca_file)
    assert "REQUESTS_CA_BUNDLE" not in os.environ


def test_file_without_a_certificate_is_reported_and_not_shared(
    files: Certificates, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(files.key_file))
    assert find_authority_problem()
    with share_authority_with_requests():
        assert "REQUESTS_CA_BUNDLE" not in os.environ
    for file, is_refused in ((files.key_file, True), (files.ca_file, False)):
        settings = ServiceSettings({}, {"SSL_CERT_FILE": file.read_bytes()}, "{}", ())
        assert bool(find_authority_refusal(settings)) == is_refused


async def test_init_tries_a_node_with_the_authority_of_its_containers(files: Certificates) -> None:
    async with serve_tls(files) as (url, _):
        (untrusted,) = await probe_nodes(Secret(url), build_record())
        (trusted,) = await probe_nodes(Secret(url), build_record(), authority=files.ca_file.read_bytes())
    assert ("add --set SSL_CERT_FILE" in untrusted.text, untrusted.may_be_internal) == (True, False)
    assert "rejects the API key" in trusted.text


async def test_init_names_a_wrong_authority(files: Certificates, tmp_path: Path) -> None:
    other = make_certificates(tmp_path / "other", "localhost").ca_file.read_bytes()
    async with serve_tls(files) as (url, _):
        (fault,) = await probe_nodes(Secret(url), build_record(), authority=other)
    assert "check that the authority in SSL_CERT_FILE" in fault.text
    assert not fault.may_be_internal
