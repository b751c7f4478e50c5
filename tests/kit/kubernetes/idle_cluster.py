"""A cluster for tests of third-party controllers, whose pods run no programs.

A fake kubelet reports a pod as ready, or a Job's pod as finished, once everything exists that the real one waits for. A
wrong order of installation therefore hangs here too.

The cluster has a network namespace of its own, with only a loopback device. EndpointSlices reject loopback addresses,
and Argo CD's controller cannot be told on which address to listen.
"""

import asyncio
import json
import os
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any, Final, Literal

import pytest

from devnet.cluster import Cluster
from devnet.running.children import end_child, spawn_child
from tests.kit.containers.terminal import run
from tests.kit.helm import PROGRAMS, list_containers
from tests.kit.kubernetes.control_plane import POLL_SECONDS, STOP_SECONDS, Api, find_programs, run_control_plane
from tests.kit.kubernetes.node import NODE, PATCH, is_ready
from tests.kit.waiting import DEADLINE_S

CONTROLLERS: Final = "KUBERNETES_CONTROLLERS"
NAMESPACE, RELEASE = "default", "net"
CORE: Final = f"/api/v1/namespaces/{NAMESPACE}"
PODS: Final = IPv4Network("10.203.0.0/16")
ADDRESSES: Final = PODS.supernet()  # also those of Services
SETUP_JOBS: Final = frozenset({"topics", "founding"})
WITHOUT_BROKER: Final = frozenset({"kafka", "chain", "store", "evaluator", "relayer-evaluator", "proxy"})
USERS_OBJECTS: Final = (
    *(("secrets", name) for name in ("operator-main", "chain-nodes", "relayer")),
    *(("configmaps", name) for name in ("zarathustra-deployment", "network", "denylist")),
)
FOUNDED: Final[dict[Literal["Secret", "ConfigMap"], tuple[str, ...]]] = {  # the objects that `devnet.testnet` writes
    "Secret": ("operator-1", "operator-2", "operator-3", "relayer"),
    "ConfigMap": ("deployment", "sites"),
}


def find_controllers() -> Path:
    """Return the folder with Argo CD and Traefik. Skips the test if it is not set."""
    if (folder := os.environ.get(CONTROLLERS)) is None:
        pytest.skip(f"no Argo CD and Traefik: {CONTROLLERS} names no folder with them (tests/README.md)")
    return Path(folder)


def build_crd(group: str, kind: str, *versions: str, scope: str = "Namespaced", has_status: bool = False) -> object:
    """Build a CustomResourceDefinition without a schema, so its objects get no validation and no defaults."""
    plural = kind.lower().replace("policy", "policie").replace("class", "classe") + "s"
    version = {
        "served": True,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        "subresources": {"status": {}} if has_status else {},
    }
    spec = {
        "group": group,
        "scope": scope,
        "names": {"kind": kind, "plural": plural},
        "versions": [{**version, "name": name, "storage": name == versions[0]} for name in versions],
    }
    approval = {"api-approved.kubernetes.io": "unapproved, for tests"}  # required below k8s.io
    metadata = {"name": f"{plural}.{group}", "annotations": approval}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": metadata,
        "spec": spec,
    }


def get_component(pod: Any) -> str:
    """Return the part of the chart that a pod belongs to, such as `validator-main`."""
    return str(pod["metadata"]["labels"]["app.kubernetes.io/component"])


@dataclass
class IdleCluster:
    """A control plane and its fake kubelet. The pods of the components in `unready` start, but fail their probes."""

    api: Api
    directory: Path
    unready: set[str] = field(default_factory=set)
    _addresses: Iterator[object] = field(default_factory=PODS.hosts)
    _has_topics: bool = False

    async def kubectl(self, *arguments: str | Path, stdin: str = "") -> str:
        """Run kubectl, and return its output."""
        options = (f"--kubeconfig={self.api.kubeconfig}", f"--cache-dir={self.directory / 'kubectl'}")
        return await asyncio.to_thread(run, PROGRAMS / "kubectl", *options, *arguments, stdin=stdin)

    async def apply(self, *objects: object) -> None:
        """Create or update objects."""
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        await self.kubectl("apply", "--server-side", "--filename=-", stdin=json.dumps(listed))

    async def define_kinds(self, *definitions: object) -> None:
        """Create CustomResourceDefinitions, and wait until the API server serves them."""
        await self.apply(*definitions)
        await self.wait_for("condition=Established", "crd")

    async def wait_for(self, condition: str, resources: str) -> None:
        """Wait until all objects of these resources meet a condition of `kubectl wait`."""
        await self.kubectl("wait", f"--for={condition}", f"--timeout={DEADLINE_S}s", "--all", resources)

    @asynccontextmanager
    async def run_program(self, name: str, *command: str | Path, **environment: str) -> AsyncIterator[None]:
        """Run a program with access to the API server for the duration of the block. It logs to NAME.log."""
        environment |= {"KUBECONFIG": str(self.api.kubeconfig), "HOME": str(self.directory)}
        log = self.directory / f"{name}.log"
        child = await spawn_child(list(map(str, command)), log, environment=environment, directory=self.directory)
        try:
            yield
        finally:
            await end_child(child, deadline_s=STOP_SECONDS)

    async def run_kubelet(self) -> None:
        """Register a node, and advance every pod, until cancelled."""
        await self.api.ask("POST", "/api/v1/nodes", {"metadata": {"name": NODE}})
        while True:
            pods = await self.api.list("pods")
            for pod in pods:
                await self._advance(pod, pods)
            await asyncio.sleep(POLL_SECONDS)

    async def _advance(self, pod: Any, pods: Sequence[Any]) -> None:
        name = pod["metadata"]["name"]
        path = f"{CORE}/pods/{name}"
        if "deletionTimestamp" in pod["metadata"]:
            await self.api.ask(
                "DELETE", path, {"preconditions": {"uid": pod["metadata"]["uid"]}, "gracePeriodSeconds": 0}
            )
        elif "nodeName" not in pod["spec"]:
            await self.api.ask("POST", f"{path}/binding", {"metadata": {"name": name}, "target": {"name": NODE}})
        elif pod["status"]["phase"] == "Pending":
            if await self._mount_volumes(pod):
                await self._report(path, phase="Running", podIP=str(next(self._addresses)))
        elif pod["status"]["phase"] == "Running" and not is_ready(pod) and self._has_dependencies(pod, pods):
            if pod["spec"]["restartPolicy"] == "Never":
                await self._do_job(pod)
                await self._report(path, phase="Succeeded")
            else:
                await self._report(path, conditions=[{"type": "Ready", "status": "True"}])

    async def _report(self, path: str, **status: object) -> None:
        await self.api.ask("PATCH", f"{path}/status", {"status": status}, kind=PATCH)

    async def _mount_volumes(self, pod: Any) -> bool:
        """Return whether all objects that the pod refers to exist, and provision a volume for each of its claims."""
        for resource, name in _list_references(pod["spec"]):
            if (found := await self.api.ask("GET", f"{CORE}/{resource}/{name}")) is None:
                return False
            if resource == "persistentvolumeclaims":
                spec = {
                    "capacity": found["spec"]["resources"]["requests"],
                    "accessModes": found["spec"]["accessModes"],
                    "hostPath": {"path": "/unused"},
                    "claimRef": {"namespace": NAMESPACE, "name": name},
                }
                await self.api.ask("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})
        return True

    def _has_dependencies(self, pod: Any, pods: Sequence[Any]) -> bool:
        """Return whether the pod's program could now become ready, or finish."""
        component = get_component(pod)
        ready = {get_component(one) for one in pods if is_ready(one)}
        if component in self.unready:
            return False
        if component in WITHOUT_BROKER:
            return True
        if component in SETUP_JOBS:
            return ready >= ({"kafka", "chain"} if component == "founding" else {"kafka"})
        if component == "contributor":  # it waits for a verdict
            return ready >= {"chain", "store", "evaluator", "performer-1", "validator-1", "validator-2", "aggregator-1"}
        return self._has_topics and "kafka" in ready

    async def _do_job(self, pod: Any) -> None:
        component = get_component(pod)
        self._has_topics |= component in SETUP_JOBS
        if component == "founding":
            cluster = Cluster(self.api.session, NAMESPACE, RELEASE)
            await asyncio.gather(*(cluster.write(kind, name, {}) for kind in FOUNDED for name in FOUNDED[kind]))
            options = dict(option.split("=", 1) for option in pod["spec"]["containers"][0]["args"][1:])
            if name := options.get("--network-config"):  # charts before 0.8.0 lack the option
                await cluster.write("ConfigMap", name, {})


def _list_references(pod: Any) -> Iterator[tuple[str, str]]:
    """Yield the resource and name of each object without which a kubelet would not start the pod."""
    resources = {"secret": "secrets", "configMap": "configmaps", "persistentVolumeClaim": "persistentvolumeclaims"}
    sources = [one for volume in pod.get("volumes", []) for one in volume.get("projected", {}).get("sources", [volume])]
    sources += [one.get("valueFrom", {}) for container in list_containers(pod) for one in container.get("env", [])]
    for source in sources:
        for kind, named in source.items():
            if resource := resources.get(kind.removesuffix("KeyRef")):
                yield resource, named.get("name") or named.get("secretName") or named["claimName"]


@asynccontextmanager
async def run_idle_cluster(directory: Path) -> AsyncIterator[IdleCluster]:
    """Run a cluster that has the Secrets and ConfigMaps that the guides create. The block runs in its network."""
    programs = find_programs()
    find_controllers()  # skip before anything starts
    endpoints = ("--controllers=endpointslice-controller", "--leader-elect=false", "--secure-port=0")
    with _enter_private_network():
        async with run_control_plane(programs, directory) as api:
            cluster = IdleCluster(api, directory)
            for resource, name in USERS_OBJECTS:
                await api.ask("POST", f"{CORE}/{resource}", {"metadata": {"name": name}})
            manager = (programs / "kube-controller-manager", f"--kubeconfig={api.kubeconfig}", *endpoints)
            async with cluster.run_program("endpoints", *manager):
                kubelet = asyncio.create_task(cluster.run_kubelet())
                try:
                    yield cluster
                finally:
                    kubelet.cancel()
                    with suppress(asyncio.CancelledError):
                        await kubelet


@contextmanager
def _enter_private_network() -> Iterator[None]:
    """Move this thread, and the threads and processes that it starts, to a new network namespace."""
    with Path("/proc/thread-self/ns/net").open("rb") as original:
        os.unshare(os.CLONE_NEWNET)
        try:
            run("ip", "link", "set", "lo", "up")
            run("ip", "route", "add", "local", str(ADDRESSES), "dev", "lo")
            yield
        finally:
            os.setns(original, os.CLONE_NEWNET)
