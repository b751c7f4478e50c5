"""Argo CD's application controller and repo server as processes, with a local Git repository as their source."""

import asyncio
import json
import os
import shutil
from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest

from tests.kit.containers.terminal import run
from tests.kit.kubernetes.control_plane import wait_until
from tests.kit.kubernetes.idle_cluster import NAMESPACE, RELEASE, IdleCluster, build_crd, find_controllers
from tests.kit.waiting import until

VERSION: Final = "argoproj.io/v1alpha1"
APPLICATION: Final = f"/apis/{VERSION}/namespaces/argocd/applications/{RELEASE}"
MERGE: Final = "application/merge-patch+json"
REFRESH: Final = "argocd.argoproj.io/refresh"
SYNC_SECONDS: Final = 300.0  # on busy cores, the testnet takes over a minute
REDIS, REPO_SERVER = 6379, 8081  # ports in the cluster's own network namespace


@dataclass(frozen=True)
class ArgoCd:
    """One Application with pruning and self-healing, whose source is a commit of a local repository."""

    cluster: IdleCluster
    repository: Path
    preset: str  # a values file of the chart

    async def deploy(self, chart: Path, values: Mapping[str, object], *options: str) -> None:
        """Commit a chart and values, and assert that Argo CD syncs them, finds them healthy, and sees no drift."""
        revision = await asyncio.to_thread(self._commit, chart, values)
        helm = {"valueFiles": [self.preset, "../values.json"]}
        spec = {
            "project": "default",
            "source": {"repoURL": self.repository.as_uri(), "path": "chart", "targetRevision": revision, "helm": helm},
            "destination": {"server": "https://kubernetes.default.svc", "namespace": NAMESPACE},
            "syncPolicy": {"automated": {"prune": True, "selfHeal": True}, "syncOptions": options},
        }
        await self.cluster.apply(_build(VERSION, "Application", RELEASE, spec=spec))
        try:
            await wait_until(lambda: self._has_settled(revision), seconds=SYNC_SECONDS)
        except TimeoutError:
            pytest.fail(f"Argo CD did not finish: {_describe(await self.fetch_status())}")
        assert await self.find_drift() == []

    async def find_drift(self) -> list[str]:
        """Have Argo CD render the chart again, and return the objects that differ from the cluster's."""
        api = self.cluster.api

        async def is_refreshed() -> bool:
            return REFRESH not in (await api.ask("GET", APPLICATION))["metadata"].get("annotations", {})

        await api.ask("PATCH", APPLICATION, {"metadata": {"annotations": {REFRESH: "hard"}}}, kind=MERGE)
        await wait_until(is_refreshed, seconds=SYNC_SECONDS)
        resources = (await self.fetch_status())["resources"]
        return [f"{one['kind']} {one['name']}" for one in resources if one.get("status") != "Synced"]

    async def fetch_status(self) -> Any:
        """Return the Application's status."""
        return (await self.cluster.api.ask("GET", APPLICATION)).get("status", {})

    async def _has_settled(self, revision: str) -> bool:
        status = await self.fetch_status()
        operation = status.get("operationState", {})
        if operation.get("syncResult", {}).get("revision") != revision:
            return False
        assert operation["phase"] not in {"Failed", "Error"}, operation["message"]
        assert "retryCount" not in operation, operation["message"]
        sync = status["sync"]
        state = (operation["phase"], sync.get("revision"), sync["status"], status["health"]["status"])
        return state == ("Succeeded", revision, "Synced", "Healthy")

    def _commit(self, chart: Path, values: Mapping[str, object]) -> str:
        shutil.rmtree(self.repository / "chart", ignore_errors=True)
        shutil.copytree(chart, self.repository / "chart")
        (self.repository / "values.json").write_text(json.dumps(values))
        git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgSign=false")
        for command in (["init"], ["add", "."], ["commit", "--message=deploy"]):
            run(*git, *command, folder=self.repository)
        return run(*git, "rev-parse", "HEAD", folder=self.repository).strip()


def _describe(status: Any) -> str:
    """Summarize an Application's status: its last operation, its errors, and the objects that are not in order."""
    lines = [status.get("operationState", {}).get("message"), *status.get("conditions", [])]
    for one in status.get("resources", []):
        state = (one.get("status"), one.get("health", {}).get("status", "Healthy"))
        if state != ("Synced", "Healthy"):
            lines.append(f"{one['kind']} {one['name']}: {state}")
    return "\n".join(map(str, lines))


@asynccontextmanager
async def run_argo_cd(cluster: IdleCluster, preset: str) -> AsyncIterator[ArgoCd]:
    """Run Argo CD with its default settings, and without its API server and web interface."""
    folder = find_controllers()
    await cluster.define_kinds(*(build_crd("argoproj.io", kind, "v1alpha1") for kind in ("Application", "AppProject")))
    project = {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": NAMESPACE}]}
    await cluster.apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "argocd"}},
        _build("v1", "ConfigMap", "argocd-cm"),
        _build("v1", "Secret", "argocd-secret", stringData={"server.secretkey": "unused"}),
        _build(VERSION, "AppProject", "default", spec=project),
    )
    (scratch := cluster.directory / "argocd").mkdir()
    (repository := cluster.directory / "repository").mkdir()
    environment = {
        "PATH": f"{folder}{os.pathsep}{os.environ['PATH']}",
        "ARGOCD_FAKE_IN_CLUSTER": "true",  # use KUBECONFIG for the cluster that Argo CD runs in
        "ARGOCD_GPG_ENABLED": "false",
        "REDIS_SERVER": f"127.0.0.1:{REDIS}",
        **dict.fromkeys(("TMPDIR", "ARGOCD_PLUGINSOCKFILEPATH"), str(scratch)),
    }

    def start(name: str, *options: str) -> AbstractAsyncContextManager[None]:
        return cluster.run_program(name, folder / "argocd", *options, ARGOCD_BINARY_NAME=name, **environment)

    async with (
        cluster.run_program("valkey", folder / "valkey-server", "--bind", "127.0.0.1", "--save", ""),
        start("argocd-repo-server", "--address=127.0.0.1", "--metrics-address=127.0.0.1"),
    ):
        await until(lambda: "listening" in (cluster.directory / "argocd-repo-server.log").read_text())
        options = ("--namespace=argocd", f"--repo-server=127.0.0.1:{REPO_SERVER}", "--persist-resource-health")
        async with start("argocd-application-controller", *options):
            yield ArgoCd(cluster, repository, preset)


def _build(version: str, kind: str, name: str, **fields: object) -> object:
    metadata = {"name": name, "namespace": "argocd", "labels": {"app.kubernetes.io/part-of": "argocd"}}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}
