"""A stand-in for prometheus-adapter that serves `external.metrics.k8s.io` according to the chart's rules.

autoscaler ─▶ API server ─▶ APIService ─▶ this server ─▶ the rule's query ─▶ Prometheus
"""

import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final

import trustme
import yaml
from aiohttp import web

from devnet.parts.ports import find_free_port
from tests.kit.helm import CHART
from tests.kit.kubernetes.control_plane import Api
from tests.kit.kubernetes.prometheus import Prometheus

GROUP: Final = "external.metrics.k8s.io"
VERSION: Final = f"{GROUP}/v1beta1"
RULES: Final = CHART / "monitoring" / "prometheus-adapter.yaml"


@asynccontextmanager
async def serve_external_metrics(api: Api, prometheus: Prometheus) -> AsyncIterator[None]:
    """Serve external metrics to the autoscaler for the duration of the block."""
    rules = {  # a rule without a name keeps that of its series
        rule["name"]["as"] if "name" in rule else rule["seriesQuery"].partition("{")[0]: rule["metricsQuery"]
        for rule in yaml.safe_load(RULES.read_text())["rules"]["external"]
    }

    async def answer(request: web.Request) -> web.Response:
        matchers = [f'namespace="{request.match_info["namespace"]}"']
        matchers += [f'{name}="{value}"' for name, value in _parse_selector(request.query["labelSelector"])]
        name = request.match_info["name"]
        query = rules[name].replace("<<.Series>>", name).replace("<<.LabelMatchers>>", ",".join(matchers))
        found = await prometheus.ask(query)
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        items = [{"metricName": name, "metricLabels": {}, "timestamp": now, "value": one["value"][1]} for one in found]
        return web.json_response({"kind": "ExternalMetricValueList", "apiVersion": VERSION, "items": items})

    async def list_resources(_request: web.Request) -> web.Response:
        return web.json_response({"kind": "APIResourceList", "groupVersion": VERSION, "resources": []})

    app = web.Application()
    app.router.add_get(f"/apis/{VERSION}", list_resources)
    app.router.add_get(f"/apis/{VERSION}/namespaces/{{namespace}}/{{name}}", answer)
    port = find_free_port()
    runner = web.AppRunner(app, access_log=None)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", port, ssl_context=_build_tls()).start()
        await _register(api, port)
        yield
    finally:
        await runner.cleanup()


async def _register(api: Api, port: int) -> None:
    service = {"type": "ExternalName", "externalName": "localhost"}  # the API server rejects loopback addresses
    await api.ask("POST", "/api/v1/namespaces/default/services", {"metadata": {"name": "adapter"}, "spec": service})
    spec: dict[str, Any] = {
        "group": GROUP,
        "version": "v1beta1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "insecureSkipTLSVerify": True,
        "service": {"namespace": "default", "name": "adapter", "port": port},
    }
    body = {"metadata": {"name": f"v1beta1.{GROUP}"}, "spec": spec}
    await api.ask("POST", "/apis/apiregistration.k8s.io/v1/apiservices", body)


def _parse_selector(text: str) -> list[list[str]]:
    return [part.split("=", maxsplit=1) for part in text.split(",")]


def _build_tls() -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    trustme.CA().issue_cert("localhost").configure_cert(context)
    return context
