"""Installs and upgrades the chart with a real Argo CD, on a real API server whose pods run no programs."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.kit.containers.terminal import run
from tests.kit.helm import CHART, list_containers
from tests.kit.kubernetes.argo_cd import ArgoCd, run_argo_cd
from tests.kit.kubernetes.external_metrics import serve_external_metrics
from tests.kit.kubernetes.idle_cluster import run_idle_cluster
from tests.kit.kubernetes.traefik import GATEWAY_DOMAIN, HTTP_ROUTE, INGRESS, WEBSITE_DOMAIN, run_traefik
from tests.kit.paths import ROOT
from tests.kit.waiting import until

pytestmark = pytest.mark.slow

OLD_CHART = "d67618dc"  # of 0.5.0, whose disks and immutable fields existing networks still have
VALUES = {
    "operator": {"gateway": {"domain": GATEWAY_DOMAIN, **HTTP_ROUTE}},
    "website": {"website": {"domain": WEBSITE_DOMAIN, **INGRESS}},
    "testnet": {},
}
POOL = {"serviceDefaults": {"nodeSelector": {"pool": "avs"}}}  # it changes each Job's immutable template, but no image
NEXT = {"images": {"runtime": {"tag": "next"}}, "settings": {"LOG_LEVEL": "DEBUG"}}


class Backlog:
    """A fake Prometheus that reports 60 of everything."""

    async def ask(self, _query: str) -> list[Any]:
        return [{"value": [0, "60"]}]


@asynccontextmanager
async def run_cluster(directory: Path, preset: str) -> AsyncIterator[ArgoCd]:
    """Run Argo CD beside Traefik, without whose status Argo CD would not find a route healthy."""
    async with (
        run_idle_cluster(directory) as cluster,
        run_traefik(cluster, route=HTTP_ROUTE if preset == "operator" else INGRESS),
        run_argo_cd(cluster, f"values-{preset}.yaml") as argo,
    ):
        yield argo


async def list_tags(argo: ArgoCd) -> set[str]:
    """Return the tags of our image in all pods, including those of finished Jobs."""
    pods = [pod for pod in await argo.cluster.api.list("pods") if "deletionTimestamp" not in pod["metadata"]]
    images = {one["image"] for pod in pods for one in list_containers(pod["spec"])}
    return {image.removeprefix("zarathustra:") for image in images if image.startswith("zarathustra:")}


@pytest.mark.parametrize(("preset", "server_side"), [*((preset, False) for preset in VALUES), ("operator", True)])
async def test_chart_installs_and_upgrades_without_drift(preset: str, server_side: bool, tmp_path: Path) -> None:
    options = ["ServerSideApply=true"] if server_side else []
    async with run_cluster(tmp_path, preset) as argo:
        await argo.deploy(CHART, VALUES[preset], *options)
        await argo.deploy(CHART, VALUES[preset] | POOL, *options)
        await argo.deploy(CHART, VALUES[preset] | POOL | NEXT, *options)
        assert await list_tags(argo) == {"next"}


@pytest.mark.parametrize("preset", VALUES)
async def test_objects_of_an_old_chart_are_upgraded(preset: str, tmp_path: Path) -> None:
    run("git", "archive", f"--output={tmp_path}/old.zip", f"{OLD_CHART}:{CHART.relative_to(ROOT)}")
    shutil.unpack_archive(tmp_path / "old.zip", tmp_path / "old")
    async with run_cluster(tmp_path, preset) as argo:
        await argo.deploy(tmp_path / "old", VALUES[preset] if preset == "website" else {})
        await argo.deploy(CHART, VALUES[preset] | NEXT)
        assert await list_tags(argo) == {"next"}


async def test_upgrade_keeps_the_autoscalers_replicas(tmp_path: Path) -> None:
    async def fetch_workloads() -> list[Any]:
        paths = ("deployments/net-performer-main", "statefulsets/net-aggregator-main")
        return [await argo.cluster.api.ask("GET", f"/apis/apps/v1/namespaces/default/{path}") for path in paths]

    async def has_scaled() -> bool:
        return all(one["status"].get("readyReplicas") == 3 for one in await fetch_workloads())

    scaled = {"autoscaling": {"by": "lag", "target": 20, "max": 4}}
    values = {"services": {"performer": scaled, "aggregator": scaled}}
    async with run_cluster(tmp_path, "operator") as argo, serve_external_metrics(argo.cluster.api, Backlog()):
        await argo.deploy(CHART, values)
        await until(has_scaled)
        assert await argo.find_drift() == []
        before = await fetch_workloads()
        await argo.deploy(CHART, values | NEXT)
        for old, new in zip(before, await fetch_workloads(), strict=True):
            # The autoscaler would soon undo a reset of the replicas, but each change of a spec counts.
            assert (new["spec"]["replicas"], new["metadata"]["generation"]) == (3, old["metadata"]["generation"] + 1)
