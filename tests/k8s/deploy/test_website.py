"""Tests of the chart's website, against its Compose counterpart and on a real Caddy."""

import asyncio
import re
import shutil
from contextlib import suppress
from pathlib import Path

import aiohttp
import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from yarl import URL

from devnet.parts.ports import find_free_port
from tests.kit.helm import WEBSITE, Object, find, list_pods, render
from tests.kit.paths import ROOT
from tests.kit.waiting import until

COMPOSE = ROOT / "deploy" / "compose"


@pytest.fixture(scope="module")
def objects() -> list[Object]:
    return render(*WEBSITE)


def read_caddyfile(objects: list[Object]) -> str:
    return find(objects, "ConfigMap", "net-proxy")["data"]["Caddyfile"]


def test_ingress_has_a_certificate_for_the_domain_and_leads_only_to_the_proxy(objects: list[Object]) -> None:
    ingress = find(objects, "Ingress", "net")
    assert ingress["metadata"]["annotations"] == {"cert-manager.io/cluster-issuer": "letsencrypt"}
    assert ingress["spec"]["tls"] == [{"hosts": ["ml.example.org"], "secretName": "net-tls"}]
    [rule] = ingress["spec"]["rules"]
    assert [path["backend"]["service"]["name"] for path in rule["http"]["paths"]] == ["net-proxy"]


def test_website_has_the_services_settings_and_routes_of_the_compose_file(objects: list[Object]) -> None:
    def list_routes(caddyfile: str) -> list[str]:
        return re.findall(r"^\t+((?:@|handle|respond|uri|reverse_proxy).*?)(?: \{)?$", caddyfile, re.MULTILINE)

    services = yaml.safe_load((COMPOSE / "compose.website.yaml").read_text())["services"]
    containers = {name.removeprefix("net-"): pod["containers"][0] for name, pod in list_pods(objects)}
    assert containers["proxy"]["image"] == services["proxy"]["image"]
    for name in services.keys() - {"proxy", "broker", "topics"}:
        container = containers["gateway" if name == "mirror" else name]
        assert container["args"] == services[name]["command"]
        assert services[name]["environment"].keys() - {"TMPDIR"} <= {one["name"] for one in container["env"]}
    routes = list_routes(read_caddyfile(objects).replace("net-", ""))
    assert routes == list_routes((COMPOSE / "Caddyfile").read_text()) != []


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("caddy"), reason="needs Caddy")
async def test_proxy_routes_requests_and_keeps_the_visitors_address(objects: list[Object], tmp_path: Path) -> None:
    async def echo(request: web.BaseRequest) -> web.Response:
        service = "relayer" if request.get_extra_info("sockname")[1] == relayer.port else "portal"
        return web.Response(text=f"{service} {request.path} {request.headers['X-Forwarded-For']}")

    async def ask(path: str) -> str | int | None:
        with suppress(aiohttp.ClientConnectionError):
            async with session.get(URL(f"http://127.0.0.1:{port}{path}", encoded=True)) as response:
                return await response.text() if response.ok else response.status
        return None

    async with (
        RawTestServer(echo) as portal,
        RawTestServer(echo) as relayer,
        aiohttp.ClientSession(headers={"X-Forwarded-For": "192.0.2.7"}) as session,
    ):
        port = find_free_port()
        text = read_caddyfile(objects).replace(":8080", f":{port}")
        for name, server in (("portal", portal), ("relayer", relayer)):
            text = text.replace(f"net-{name}:9100", f"127.0.0.1:{server.port}")
        (tmp_path / "Caddyfile").write_text(text)
        environment = {"LISTEN": "127.0.0.1", "XDG_DATA_HOME": str(tmp_path)}
        caddy = await asyncio.create_subprocess_exec(shutil.which("caddy"), "run", cwd=tmp_path, env=environment)
        try:
            await until(lambda: ask("/"))
            assert await ask("/v1/projects") == "portal /v1/projects 192.0.2.7"
            assert await ask("/relayer/v1/names") == "relayer /v1/names 192.0.2.7"
            assert await ask("/relayer/metrics") == "portal /relayer/metrics 192.0.2.7"
            assert {await ask(path) for path in ("/metrics", "/%6detrics", "/livez", "/readyz")} == {404}
        finally:
            caddy.terminate()
            await caddy.wait()
