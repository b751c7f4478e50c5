"""Tests of the chart's website, against its Compose counterpart, on a real Caddy and on a real API server."""

import asyncio
import json
import os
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

from devnet.parts.anvil import Anvil
from devnet.parts.ports import find_free_port
from tests.kit.chain.market import ACCOUNTS, OWNER
from tests.kit.command_line import PASSWORD, run_command
from tests.kit.helm import CHART, PROGRAMS, WEBSITE, Object, find, list_pods, render
from tests.kit.kubernetes.control_plane import find_programs, run_control_plane
from tests.kit.kubernetes.node import run_node
from tests.kit.kubernetes.programs import write_kafka
from tests.kit.paths import ROOT
from tests.kit.runbooks import read_commands, run_shell, take_down
from tests.kit.waiting import until
from zarathustra.chain.public_chains import HOODI
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

COMPOSE = ROOT / "deploy" / "compose"


@pytest.fixture(scope="module")
def objects() -> list[Object]:
    return render(*WEBSITE)


@pytest.fixture
def caddy_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    if folder := os.getenv("WEB_PROGRAMS"):
        monkeypatch.setenv("PATH", folder, prepend=os.pathsep)
    if not shutil.which("caddy"):
        pytest.skip("needs Caddy")


def read_caddyfile(objects: list[Object]) -> str:
    return find(objects, "ConfigMap", "net-proxy")["data"]["Caddyfile"]


def test_ingress_has_a_certificate_for_the_domain_and_leads_only_to_the_proxy(objects: list[Object]) -> None:
    ingress = find(objects, "Ingress", "net")
    assert ingress["metadata"]["annotations"] == {"cert-manager.io/cluster-issuer": "letsencrypt"}
    assert ingress["spec"]["tls"] == [{"hosts": ["ml.example.org"], "secretName": "net-tls"}]
    [rule] = ingress["spec"]["rules"]
    assert [path["backend"]["service"]["name"] for path in rule["http"]["paths"]] == ["net-proxy"]


def test_http_route_replaces_the_ingress(tmp_path: Path) -> None:
    (values := tmp_path / "values.yaml").write_text("website: {issuer: '', parentRefs: [{name: public}]}")
    [route] = [one for one in render(*WEBSITE, values) if one["kind"] in {"Ingress", "HTTPRoute"}]
    assert (route["apiVersion"], route["spec"]["hostnames"]) == ("gateway.networking.k8s.io/v1", ["ml.example.org"])
    assert [(one["name"], one["port"]) for one in route["spec"]["rules"][0]["backendRefs"]] == [("net-proxy", 8080)]


def test_website_has_the_services_settings_and_routes_of_the_compose_file(objects: list[Object]) -> None:
    def list_routes(caddyfile: str) -> list[str]:
        return re.findall(r"^\t+((?:@|handle|respond|uri|reverse_proxy).*?)(?: \{)?$", caddyfile, re.MULTILINE)

    services = yaml.safe_load((COMPOSE / "compose.website.yaml").read_text())["services"]
    del services["prometheus"], services["alert-sender"]  # a cluster has its own
    containers = {name.removeprefix("net-"): pod["containers"][0] for name, pod in list_pods(objects)}
    assert containers["proxy"]["image"] == services["proxy"]["image"]
    unset = {"LARGE", "BASES", "BASES_FOLDER", "MAX_TFLOP"}  # Compose passes these on, and runs `bases`, even then
    for name in services.keys() - {"proxy", "broker", "topics", "bases"}:
        container = containers["gateway" if name == "mirror" else name]
        assert container["args"] == services[name]["command"]
        required = services[name]["environment"].keys() - {"TMPDIR", *unset}
        assert required <= {one["name"] for one in container["env"]}
    routes = list_routes(read_caddyfile(objects).replace("net-", ""))
    assert routes == list_routes((COMPOSE / "Caddyfile").read_text()) != []


@pytest.mark.slow
@pytest.mark.usefixtures("caddy_on_path")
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


@pytest.mark.slow
@pytest.mark.usefixtures("caddy_on_path")
async def test_guide_starts_the_website_of_a_new_network(tmp_path: Path) -> None:
    programs, folder = find_programs(), tmp_path / "ml.example.org"
    write_kafka(tmp_path / "opt")
    (tmp_path / "password").write_text(PASSWORD)
    save_ecdsa_keystore(tmp_path / "founder.json", ACCOUNTS[OWNER], PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    async with Anvil(chain_id=HOODI.chain_id) as anvil:
        options = [f"--operator=0x{digit * 40}" for digit in "123"] + ["--chain=hoodi", f"--public-rpc-url={anvil.url}"]
        await run_command(tmp_path, "founder", "network", "create", folder.name, *options, "--yes")
        take_down(folder / "private", PROJECT=7)
        *create, install = read_commands("Run the website on Kubernetes", "open-a-network.md")
        restrict = "kubectl label namespace default pod-security.kubernetes.io/enforce=restricted"
        script = " && ".join([restrict, *create, f"{install} --timeout=9m"])
        async with run_control_plane(programs, tmp_path) as api, run_node(api, tmp_path / "node", tmp_path / "opt"):
            tools = {"PATH": PROGRAMS, "HOME": tmp_path, "KUBECONFIG": api.kubeconfig}
            await asyncio.to_thread(run_shell, script, folder, CHART=CHART, IMAGE="zarathustra", **tools)
            [proxy] = [pod for pod in await api.list("pods") if pod["metadata"]["name"].startswith("website-proxy")]
            async with aiohttp.ClientSession(f"http://{proxy['status']['podIP']}:8080") as site:
                published = json.loads((folder / "public" / "network.json").read_text())
                assert await (await site.get("/network.json")).json() == published
                statuses = {"/": 200, "/relayer/v1/relayer": 200, "/metrics": 404, "/projects/7": 451}
                assert {path: (await site.get(path)).status for path in statuses} == statuses
