"""Runs a real Prometheus that scrapes what the chart's ServiceMonitor selects, so that tests can run our queries.

This module stands in for the Prometheus operator, whose discovery needs Endpoints. Those reject loopback addresses.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp

from devnet.monitoring import READY, build_prometheus
from devnet.running.children import end_child, spawn_child
from tests.kit.helm import Object
from tests.kit.kubernetes.control_plane import POLL_SECONDS, Api


@dataclass(frozen=True)
class Prometheus:
    """A client for the Prometheus query API."""

    session: aiohttp.ClientSession

    async def ask(self, query: str) -> list[Any]:
        """Run an instant query. Returns no series while Prometheus is starting. Raises ClientResponseError."""
        try:
            async with self.session.get("/api/v1/query", params={"query": query}) as response:
                if response.status == 503:
                    return []
                response.raise_for_status()
                return list((await response.json())["data"]["result"])
        except aiohttp.ClientConnectionError:
            return []


@asynccontextmanager
async def run_prometheus(program: Path, directory: Path, api: Api, monitor: Object) -> AsyncIterator[Prometheus]:
    """Run a Prometheus that follows the spec of a ServiceMonitor, including pods that start later."""
    pods = directory / "pods.json"
    discovery = {"file_sd_configs": [{"files": [str(pods)]}], "relabel_configs": _convert_relabelings(monitor)}
    spec = build_prometheus(str(program), directory, discovery)
    looking = asyncio.create_task(_keep_listing(api, monitor, pods))
    child = await spawn_child(spec.command, directory / "prometheus.log")
    try:
        async with aiohttp.ClientSession(spec.ready_url.removesuffix(READY)) as session:
            yield Prometheus(session)
    finally:
        looking.cancel()
        await asyncio.gather(looking, return_exceptions=True)
        await end_child(child, deadline_s=10)


def _convert_relabelings(monitor: Object) -> list[Object]:
    """Return a ServiceMonitor's relabelings as Prometheus spells them."""
    rules, *others = (endpoint["relabelings"] for endpoint in monitor["endpoints"])
    assert all(other == rules for other in others), "all endpoints share one scrape job here"
    names = {"sourceLabels": "source_labels", "targetLabel": "target_label"}
    return [{names.get(key, key): value for key, value in rule.items()} for rule in rules]


async def _keep_listing(api: Api, monitor: Object, file: Path) -> None:
    """Keep the scrape targets file up to date."""
    known = None
    while True:
        services = _select(await api.list("services"), monitor["selector"]["matchLabels"])
        pods = [pod for pod in await api.list("pods") if "podIP" in pod["status"]]
        targets = [target for service in services for target in _list_targets(monitor, service, pods)]
        if targets != known:
            new = file.with_suffix(".new")
            new.write_text(json.dumps(targets))
            new.replace(file)  # atomic, so that Prometheus never reads a partial file
            known = targets
        await asyncio.sleep(POLL_SECONDS)


def _list_targets(monitor: Object, service: Object, pods: list[Object]) -> Iterator[Object]:
    """Yield the monitored addresses of each of a Service's pods, with the labels that the operator would add."""
    monitored = {endpoint["port"] for endpoint in monitor["endpoints"]}
    port_names = {port["targetPort"] for port in service["spec"]["ports"] if port["name"] in monitored}
    for pod in _select(pods, service["spec"]["selector"]):
        ports = [port for container in pod["spec"]["containers"] for port in container.get("ports", [])]
        numbers = [port["containerPort"] for port in ports if port["name"] in port_names]
        labels = {
            "job": service["metadata"]["labels"][monitor["jobLabel"]],
            "namespace": service["metadata"]["namespace"],
            "service": service["metadata"]["name"],
            "__meta_kubernetes_pod_name": pod["metadata"]["name"],
        }
        yield {"targets": [f"{pod['status']['podIP']}:{number}" for number in numbers], "labels": labels}


def _select(objects: list[Object], labels: Object) -> list[Object]:
    return [each for each in objects if labels.items() <= each["metadata"].get("labels", {}).items()]
