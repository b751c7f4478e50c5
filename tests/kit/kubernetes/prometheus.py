"""Runs a real Prometheus that scrapes our services' pods, so that tests can run our PromQL queries."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import aiohttp

from devnet.monitoring import READY, build_prometheus
from devnet.running.children import end_child, spawn_child
from tests.kit.kubernetes.control_plane import POLL_SECONDS, Api
from tools.pages.settings import SERVICES

PORT: Final = 9100  # our services' metrics port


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
async def run_prometheus(program: Path, directory: Path, api: Api) -> AsyncIterator[Prometheus]:
    """Run a Prometheus that scrapes our services' pods, including pods that start later."""
    pods = directory / "pods.json"
    spec = build_prometheus(str(program), directory, {"file_sd_configs": [{"files": [str(pods)]}]})
    looking = asyncio.create_task(_keep_listing(api, pods))
    child = await spawn_child(spec.command, directory / "prometheus.log")
    try:
        async with aiohttp.ClientSession(spec.ready_url.removesuffix(READY)) as session:
            yield Prometheus(session)
    finally:
        looking.cancel()
        await asyncio.gather(looking, return_exceptions=True)
        await end_child(child, deadline_s=10)


async def _keep_listing(api: Api, file: Path) -> None:
    """Keep the scrape targets file up to date, with the labels that a ServiceMonitor would add."""
    known = None
    while True:
        targets = [target for pod in await api.list("pods") if (target := _find_target(pod)) is not None]
        if targets != known:
            new = file.with_suffix(".new")
            new.write_text(json.dumps(targets))
            new.replace(file)  # atomic, so that Prometheus never reads a partial file
            known = targets
        await asyncio.sleep(POLL_SECONDS)


def _find_target(pod: Any) -> dict[str, Any] | None:
    metadata, address = pod["metadata"], pod["status"].get("podIP")
    if address is None or pod["spec"]["containers"][0]["name"] not in SERVICES:
        return None
    service = "-".join(metadata["labels"][f"app.kubernetes.io/{name}"] for name in ("instance", "component"))
    labels = {"instance": metadata["name"], "namespace": metadata["namespace"], "service": service}
    return {"targets": [f"{address}:{PORT}"], "labels": labels}
