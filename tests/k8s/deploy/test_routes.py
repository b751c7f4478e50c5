"""Sends requests through a real Traefik, which reads the chart's Ingress or HTTPRoute from a real API server.

The website's proxy is a real Caddy. Every port of the other pods has a server that reports what it received.
"""

import asyncio
import json
import os
import re
import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from yarl import URL

from services.gateway.records.pages import MAX_WAIT_SECONDS
from tests.kit.helm import CHART, run_helm
from tests.kit.kubernetes.idle_cluster import CORE, PODS, RELEASE, IdleCluster, get_component, run_idle_cluster
from tests.kit.kubernetes.traefik import GATEWAY_DOMAIN, HTTP_ROUTE, INGRESS, WEBSITE_DOMAIN, run_traefik
from tests.kit.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("route", [INGRESS, HTTP_ROUTE], ids=["ingress", "http-route"])]

SERVICES = f"{CORE}/services?labelSelector=app.kubernetes.io/instance={RELEASE}"
VISITOR = str(PODS[-2])
LARGEST_UPLOAD_MIB = 288  # the HTTP API also takes a file in one request


@dataclass(frozen=True)
class Visitor:
    """An HTTPS client that verifies the domain's certificate, and claims another address than its own."""

    session: aiohttp.ClientSession
    domain: str

    async def ask(self, path: str, *, host: str = "", body: object = None) -> Any:
        """Return what the pod received, or the status if no pod answered."""
        url = URL(f"https://127.0.0.1{path}", encoded=True)
        headers = {"Host": host or self.domain, "X-Forwarded-For": "192.0.2.7"}
        method = "GET" if body is None else "PUT"
        async with self.session.request(method, url, data=body, headers=headers, server_hostname=self.domain) as answer:
            return await answer.text() if answer.ok else answer.status

    async def is_served(self) -> bool:
        """Return whether Traefik has loaded the certificate and the route, and a pod answers."""
        with suppress(aiohttp.ClientConnectionError):
            return isinstance(await self.ask("/"), str)
        return False

    async def check_large_upload(self, path: str) -> None:
        """Assert that the largest upload arrives whole."""

        async def generate() -> AsyncIterator[bytes]:
            for _ in range(LARGEST_UPLOAD_MIB):
                yield bytes(1 << 20)

        assert (await self.ask(path, body=generate())).endswith(f" with {LARGEST_UPLOAD_MIB << 20} bytes")


async def report(port: str, request: web.BaseRequest) -> web.Response:
    """Respond with the pod and port that the request reached, and its path, client address and size."""
    size = sum([len(chunk) async for chunk in request.content.iter_any()])
    await asyncio.sleep(int(request.query.get("wait", 0)))  # a long poll
    text = f"{port} {request.path} from {request.headers['X-Forwarded-For']}"
    return web.Response(text=f"{text} with {size} bytes" if size else text)


@asynccontextmanager
async def visit(directory: Path, preset: str, key: str, domain: str, route: Any) -> AsyncIterator[Visitor]:
    """Install the chart behind Traefik, serve the ports of its pods, and wait until the domain responds."""
    values = (f"--values={CHART}/values-{preset}.yaml", f"--set-json={json.dumps({key: {'domain': domain, **route}})}")
    async with (
        run_idle_cluster(directory) as cluster,
        run_traefik(cluster, route=route) as trust,
        AsyncExitStack() as stack,
    ):
        cluster.unready |= {"gateway", "portal", "relayer"}  # they still serve while their broker or RPC node is down
        await asyncio.to_thread(run_helm, "install", RELEASE, CHART, *values, f"--kubeconfig={cluster.api.kubeconfig}")
        await cluster.wait_for("jsonpath={.status.replicas}=1", "deployment,statefulset")
        await cluster.wait_for("jsonpath={.status.podIP}", "pod")
        await serve_pods(cluster, stack)
        connector = aiohttp.TCPConnector(ssl=trust, local_addr=(VISITOR, 0))
        visitor = Visitor(await stack.enter_async_context(aiohttp.ClientSession(connector=connector)), domain)
        await until(visitor.is_served)
        yield visitor


async def serve_pods(cluster: IdleCluster, stack: AsyncExitStack) -> None:
    """Listen on the ports of each pod, and like kube-proxy, on those of each Service that has a ready endpoint."""
    pods = {get_component(pod): pod for pod in await cluster.api.list("pods")}
    services = {get_component(one): one["spec"] for one in (await cluster.api.ask("GET", SERVICES))["items"]}
    if proxy := pods.pop("proxy", None):
        text = (await cluster.api.ask("GET", f"{CORE}/configmaps/net-proxy"))["data"]["Caddyfile"]
        resolved = re.sub(r"net-(\w+)", lambda name: services[name[1]]["clusterIP"], text)
        (cluster.directory / "Caddyfile").write_text(resolved)
        caddy = cluster.run_program("caddy", find_caddy(), "run", LISTEN=proxy["status"]["podIP"])
        await stack.enter_async_context(caddy)
    for name in pods.keys() & services.keys():
        pod, service = pods[name], services[name]
        is_listed = name not in cluster.unready or service.get("publishNotReadyAddresses")
        for port in pod["spec"]["containers"][0]["ports"]:
            serve = partial(RawTestServer, partial(report, f"{name}:{port['containerPort']}"))
            await stack.enter_async_context(serve(host=pod["status"]["podIP"], port=port["containerPort"]))
            for exposed in service["ports"]:
                if is_listed and exposed["targetPort"] == port["name"]:
                    await stack.enter_async_context(serve(host=service["clusterIP"], port=exposed["port"]))


def find_caddy() -> str:
    return shutil.which("caddy", path=os.getenv("WEB_PROGRAMS")) or pytest.skip("needs Caddy")


async def test_domain_leads_only_to_the_public_port_of_the_gateway(route: Any, tmp_path: Path) -> None:
    async with visit(tmp_path, "operator", "gateway", GATEWAY_DOMAIN, route) as visitor:
        for path in ("/v1/gateway", "/metrics", "/api/v0/add"):
            assert await visitor.ask(path) == f"gateway:9108 {path} from {VISITOR}"
        assert {await visitor.ask("/", host=host) for host in (WEBSITE_DOMAIN, "net-store", "127.0.0.1")} == {404}
        poll = visitor.ask(f"/v1/records?wait={MAX_WAIT_SECONDS}")
        polled, _ = await asyncio.gather(poll, visitor.check_large_upload("/v1/uploads"))
        assert polled == f"gateway:9108 /v1/records from {VISITOR}"


async def test_domain_leads_only_to_the_public_paths_of_the_website(route: Any, tmp_path: Path) -> None:
    async with visit(tmp_path, "website", "website", WEBSITE_DOMAIN, route) as visitor:
        assert await visitor.ask("/v1/projects") == f"portal:9100 /v1/projects from {VISITOR}"
        assert await visitor.ask("/relayer/v1/names") == f"relayer:9100 /v1/names from {VISITOR}"
        for path in ("/metrics", "/livez", "/readyz", "//metrics", "/%6detrics", "/relayer/v1/%2e%2e/%2e%2e/metrics"):
            assert await visitor.ask(path) == 404, path
        for path in ("/relayer/metrics", "/relayer/v1/../metrics"):
            assert await visitor.ask(path) == f"portal:9100 /relayer/metrics from {VISITOR}"
        assert await visitor.ask("/", host=GATEWAY_DOMAIN) == 404
        await visitor.check_large_upload("/relayer/v1/uploads")
