"""Tests the proxy of a network on one server with real Compose, Caddy and nginx. Visitors have loopback addresses."""

import asyncio
import json
import os
import re
import shutil
import ssl
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from yarl import URL

from devnet.parts.ports import find_free_port
from services.chain.handlers import RpcHandler
from services.chain.outages import build_outage
from services.chain.settings import Settings
from tests.kit.containers.terminal import run
from tests.kit.nginx import serve_nginx
from tests.kit.paths import ROOT
from tests.kit.signing.certificates import make_certificates
from tests.kit.waiting import until
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.rate_limits.per_client import name_client
from zarathustra.sdk.administration.private_network import PrivateFolder
from zarathustra.sdk.administration.server_address import ServerAddress, load_certificate, parse_ranges
from zarathustra.sdk.network.published import fetch_network_file

CADDY, COMPOSE = (shutil.which(name, path=os.getenv("WEB_PROGRAMS")) for name in ("caddy", "docker-compose"))
pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not (CADDY and COMPOSE), reason="needs Caddy and Docker Compose in WEB_PROGRAMS"),
]

ANN, BOB, OUTSIDER = "127.0.1.1", "127.0.1.2", "127.0.2.1"
ROUTES = ("/", "/v1/projects", "/gateway/ipfs/a", "/relayer/v1/names")
FORGED = {"X-Forwarded-For": BOB}
GUIDE = ROOT / "docs" / "guides" / "one-server-administration.md"


class Geth:
    async def exchange(self, request):
        return json.dumps({"id": request["id"], "result": "0x1"}).encode()


@dataclass
class Server:
    folder: PrivateFolder
    port: int
    chain_port: int
    services_port: int

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def resolve(self):
        return json.loads(run(COMPOSE, "--profile=*", "config", "--format=json", folder=self.folder.path))["services"]

    def run_chain(self, outage=None):
        app, settings = web.Application(), Settings(data_dir=Path(), chain_id=1, calls_per_minute=1)
        app.add_routes(RpcHandler(Geth(), settings, lambda: outage).build_routes())
        return serve_http(app, f"127.0.0.1:{self.chain_port}")

    def run_services(self):
        async def name_visitor(request):
            return web.Response(text=name_client(request, "X-Forwarded-For"))

        app = web.Application()
        app.router.add_get("/{path:.*}", name_visitor)
        return serve_http(app, f"127.0.0.1:{self.services_port}")

    @asynccontextmanager
    async def run_caddy(self):
        """Run the folder's Caddyfile with the variables that Compose gives it, moved to free ports on loopback."""
        home, variables = self.folder.path.parent, self.resolve()["proxy"]["environment"]
        variables["TLS"] = variables["TLS"].replace("/run", str(self.folder.path / "data"))
        http_port = variables["HTTP_PORT"] = re.sub("^80$", str(find_free_port()), variables["HTTP_PORT"])
        text = self.folder.read("Caddyfile").replace(":2020", f":{find_free_port()}")
        text = text.replace(
            "admin off", f"admin off\ndefault_bind 127.0.0.1\nhttp_port {http_port}\nskip_install_trust"
        )
        text = text.replace("chain:9100", f"127.0.0.1:{self.chain_port}")
        (home / "Caddyfile").write_text(re.sub(r"[a-z]+:910\d", f"127.0.0.1:{self.services_port}", text))
        with (log := home / "caddy.log").open("w") as errors:
            environment = {**variables, "HOME": str(home)}
            caddy = await asyncio.create_subprocess_exec(CADDY, "run", cwd=home, env=environment, stderr=errors)
        try:
            await until(lambda: "serving initial configuration" in log.read_text() or caddy.returncode)
            assert caddy.returncode is None, log.read_text()
            yield
        finally:
            if caddy.returncode is None:
                caddy.kill()
            await caddy.wait()


@pytest.fixture
def server(tmp_path):
    server = Server(PrivateFolder(tmp_path / "lab"), *(find_free_port() for _ in range(3)))
    server.folder.create(URL(server.url), ROOT / "deploy" / "compose", {}, image="image:1")
    return server


async def visit(url, visitor=ANN, **options):
    body = {"id": 1, "method": "eth_chainId"} if url.endswith("/rpc") else None
    async with (
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(local_addr=(visitor, 0))) as session,
        session.request("POST" if body else "GET", url, json=body, allow_redirects=False, **options) as response,
    ):
        return response.status, response.headers.get("Location") or await response.text()


async def check_access_and_rate_limits(url, **options):
    for path in ROUTES:
        assert await visit(url + path, headers=FORGED, **options) == (200, ANN)
    for path in (*ROUTES, "/rpc"):
        status, text = await visit(url + path, OUTSIDER, headers=FORGED, **options)
        assert (status, f"not open to your address, {OUTSIDER}" in text) == (403, True)
    assert [(await visit(f"{url}/rpc", one, headers=FORGED, **options))[0] for one in (ANN, ANN, BOB)] == [
        200,
        429,
        200,
    ]
    assert (await visit(f"{url}/metrics", **options))[0] == 404


async def test_allowed_ranges_guard_every_route_until_they_are_lifted(server):
    server.folder.allow(parse_ranges(["2001:db8::/32, 127.0.1.0/24"]))
    async with server.run_chain(), server.run_services():
        async with server.run_caddy():
            await check_access_and_rate_limits(server.url)
            with pytest.raises(Invalid, match="not open to your address"):
                await fetch_network_file(server.url, is_private=True)
        server.folder.allow(())
        async with server.run_caddy():
            assert await visit(server.url, OUTSIDER) == (200, OUTSIDER)


async def test_visitors_keep_their_addresses_behind_the_guides_nginx(server, tmp_path):
    tls = make_certificates(tmp_path / "tls", "127.0.0.1")
    directives = re.search(r"proxy_pass .*?;(.*?)\}", GUIDE.read_text(), re.DOTALL)[1]
    async with serve_nginx(server.url, tls=tls, directives=directives) as url, serve_nginx(server.url) as careless:
        server.folder.set_address(ServerAddress(URL(url), b"", parse_ranges(["127.0.0.1"]), server.port))
        server.folder.allow(parse_ranges(["127.0.0.0/23"]))
        async with server.run_chain(), server.run_services(), server.run_caddy():
            await check_access_and_rate_limits(url, ssl=ssl.create_default_context(cafile=tls.ca_file))
            for path in (*ROUTES, "/rpc"):
                assert f"{ANN} is not the address of its" in (await visit(server.url + path, headers=FORGED))[1]
                assert "must pass each visitor's address" in (await visit(careless + path, OUTSIDER))[1]


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
async def test_own_certificate_is_served_and_its_renewal_restarts_caddy(server, tmp_path, host):
    url, configurations = URL(f"https://{host}:{server.port}"), []
    for _ in range(2):
        tls = make_certificates(tmp_path / "tls", host)
        server.folder.set_address(ServerAddress(url, load_certificate(tls.cert_file, tls.key_file, host)))
        configurations.append(server.resolve()["proxy"])
        async with server.run_services(), server.run_caddy():
            assert await visit(str(url), ssl=ssl.create_default_context(cafile=tls.ca_file)) == (200, ANN)
    assert configurations[0] != configurations[1]


async def test_earlier_address_leads_to_the_new_one(server):
    server.folder.set_address(ServerAddress(URL(moved := f"http://ml.test:{server.port}")))
    async with server.run_caddy(), HttpRpc([f"{server.url}/rpc"]) as rpc:
        assert await visit(f"{server.url}/projects/1", headers={"Accept": "text/html"}) == (302, f"{moved}/projects/1")
        with pytest.raises(Retry, match=f"this network is at {moved}"):
            await rpc.call("eth_chainId")


async def test_browsers_and_commands_learn_why_the_services_are_down(server):
    async def expect(cause, *, has_chain=False):
        for path in ROUTES:
            status, page = await visit(server.url + path, headers={"Accept": "text/html"})
            assert (status, cause in page, "{" in page) == (503, True, False), page
        assert cause in json.loads((await visit(server.url))[1])["message"]
        if not has_chain:
            async with HttpRpc([f"{server.url}/rpc"]) as rpc:
                with pytest.raises(Retry, match=cause):
                    await rpc.call("eth_chainId")

    async with server.run_caddy():
        await expect("chain is stopped")
        async with server.run_chain():
            await expect("network is still starting", has_chain=True)
        async with server.run_chain(build_outage(Reason.STORE_FULL, "the disk is full", "free some space")):
            await expect("disk is full")


def test_prometheus_reaches_every_service_under_a_name_that_it_scrapes(server):
    services, scraped = server.resolve(), set(re.findall(r"- ([\w-]+)", server.folder.read("prometheus.yaml")))
    for name, service in services.items():
        if "test" in service.get("healthcheck", {}):
            shared = [
                one or {} for key, one in service["networks"].items() if key in services["prometheus"]["networks"]
            ]
            assert any(scraped & {name, *one.get("aliases", ())} for one in shared), name
