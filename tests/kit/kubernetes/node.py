"""A minimal kubelet that runs containers as local processes, with only the features that the chart needs.

It binds a pod, waits for its Secrets and ConfigMaps, and runs its init containers. It then probes and restarts the main
container, and stops it with SIGTERM and a grace period.

Each container has its own mount namespace, with volumes below /run, /var/lib and /tmp. All pods share the host's
network, so each gets its own loopback address in place of `0.0.0.0`. Service names resolve through a shared hosts file.
Images, users, resource limits, network policies and scheduling are not implemented.
"""

import asyncio
import base64
import json
import os
import re
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import aiohttp

from devnet.parts.anvil_program import fetch_anvil
from devnet.running.children import Child, end_child, spawn_child
from tests.kit.kubernetes.control_plane import POLL_SECONDS, Api
from tests.kit.paths import ROOT

PATCH: Final = "application/strategic-merge-patch+json"
NODE: Final = "node"
EVERYWHERE: Final = re.compile(r"\b0\.0\.0\.0\b")  # what containers listen on
TMP: Final = "/tmp"  # noqa: S108  # a path in containers
RELEASE: Final = "/run/release"  # an earlier release's code; a mount at /opt could hide the Python installation
RESTART_SECONDS: Final = 1.0
READY_AGAIN_SECONDS: Final = 1.0  # the probe interval, regardless of the pod's spec
# Bind-mounts the SOURCE TARGET pairs before `--`, then executes the container's command.
ENTER: Final = """
mount -t tmpfs none /run && mkdir -p /run/lock && mount -t tmpfs none /var/lib && mount --bind "$HOSTS" /etc/hosts
if [ -n "$OPT" ]; then mount --bind "$OPT" /opt; fi
while [ "$1" != -- ]; do mkdir -p "$2" && mount --bind "$1" "$2" || exit 125; shift 2; done
shift; cd "$DIRECTORY"; unset HOSTS OPT DIRECTORY; exec "$@"
"""


def is_ready(pod: Any) -> bool:
    """Return whether the pod's Ready condition is true."""
    return any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))


@dataclass
class Node:
    """A fake node that runs every pod of the cluster. `opt` is mounted as /opt in Kafka's containers."""

    api: Api
    directory: Path
    opt: Path
    releases: dict[str, Path] = field(default_factory=dict)  # by image tag, code to run instead of this checkout
    _pods: dict[str, asyncio.Task[None]] = field(default_factory=dict)
    _numbers: dict[str, int] = field(default_factory=dict)  # by name, so clients of a StatefulSet's pod can reconnect

    def __post_init__(self) -> None:
        self.directory.mkdir()

    async def run(self) -> None:
        """Register the node and run every new pod, until cancelled."""
        await self.api.ask("POST", "/api/v1/nodes", {"metadata": {"name": NODE}})
        (self.directory / "hosts").write_text("127.0.0.1 localhost\n")
        while True:
            pods = await self.api.list("pods")
            for pod in pods:
                uid = pod["metadata"]["uid"]
                if uid not in self._pods:
                    number = self._numbers.setdefault(pod["metadata"]["name"], len(self._numbers))
                    address = f"127.77.{number // 250}.{number % 250 + 1}"
                    self._pods[uid] = asyncio.create_task(_Pod(self, pod, address).run())
            await self._write_hosts(pods)
            await asyncio.sleep(POLL_SECONDS)

    async def stop(self) -> None:
        """Stop the processes of all pods."""
        for pod in self._pods.values():
            pod.cancel()
        await asyncio.gather(*self._pods.values(), return_exceptions=True)

    async def _write_hosts(self, pods: Sequence[Any]) -> None:
        """Write the hosts file that resolves each Service to one of its pods, preferring a ready pod."""
        lines = ["127.0.0.1 localhost"]
        for service in await self.api.list("services"):
            wanted = (service["spec"].get("selector") or {}).items()
            chosen = [pod for pod in pods if wanted and wanted <= pod["metadata"].get("labels", {}).items()]
            addresses = [pod["status"]["podIP"] for pod in sorted(chosen, key=is_ready) if pod["status"].get("podIP")]
            lines += [f"{address} {service['metadata']['name']}" for address in addresses[-1:]]
        text = "\n".join(lines) + "\n"
        if text != (self.directory / "hosts").read_text():
            (self.directory / "hosts").write_text(text)  # in place, because containers bind-mount this file


@dataclass
class _Pod:
    node: Node
    pod: Any
    address: str
    restarts: int = 0
    started: str = ""

    async def run(self) -> None:
        await self._bind()
        running = asyncio.create_task(self._run_containers())
        try:
            while not await self._is_deleted():
                await asyncio.sleep(POLL_SECONDS)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
        await self.node.api.ask("DELETE", self._path, {"gracePeriodSeconds": 0})

    # ---- communication with the API server

    @property
    def _path(self) -> str:
        return f"/api/v1/namespaces/{self.namespace}/pods/{self.pod['metadata']['name']}"

    @property
    def namespace(self) -> str:
        return str(self.pod["metadata"]["namespace"])

    async def _bind(self) -> None:
        name = self.pod["metadata"]["name"]
        target = {"apiVersion": "v1", "kind": "Node", "name": NODE}
        body = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": target}
        await self.node.api.ask("POST", f"{self._path}/binding", body)

    async def _is_deleted(self) -> bool:
        pod = await self.node.api.ask("GET", self._path)
        return pod is None or "deletionTimestamp" in pod["metadata"]

    async def _report(self, phase: str, *, is_ready: bool, exit_code: int | None = None) -> None:
        container = self.pod["spec"]["containers"][0]
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self.started = self.started or now
        state: dict[str, object] = {"running": {"startedAt": self.started}}
        if exit_code is not None:
            state = {"terminated": {"exitCode": exit_code, "startedAt": self.started, "finishedAt": now}}
        truths = {"PodScheduled": True, "Initialized": True, "ContainersReady": is_ready, "Ready": is_ready}
        status = {
            "phase": phase,
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "startTime": self.started,
            "conditions": [
                {"type": name, "status": str(holds), "lastTransitionTime": now} for name, holds in truths.items()
            ],
            "containerStatuses": [
                {
                    "name": container["name"],
                    "image": container["image"],
                    "imageID": "process",
                    "ready": is_ready,
                    "started": exit_code is None,
                    "restartCount": self.restarts,
                    "state": state,
                }
            ],
        }
        await self.node.api.ask("PATCH", f"{self._path}/status", {"status": status}, kind=PATCH)

    # ---- volumes

    async def _wait_for_volumes(self) -> Mapping[str, Path]:
        """Return each volume's folder. Like a kubelet, wait for Secrets and ConfigMaps that do not exist yet."""
        volumes = {}
        for volume in self.pod["spec"].get("volumes", []):
            claim = volume.get("persistentVolumeClaim")
            owner = f"{self.namespace}-{claim['claimName']}" if claim else self.pod["metadata"]["uid"]
            folder = self.node.directory / "volumes" / owner / volume["name"]
            folder.mkdir(parents=True, exist_ok=True)
            volumes[volume["name"]] = folder
            sources = volume.get("projected", {}).get("sources") or [volume]
            while not all([await self._fill(folder, source) for source in sources]):
                await asyncio.sleep(POLL_SECONDS)
        return volumes

    async def _fill(self, folder: Path, source: Any) -> bool:
        """Write the files of a volume source. Returns False if the source does not exist yet."""
        if "serviceAccountToken" in source:
            account = f"/api/v1/namespaces/{self.namespace}/serviceaccounts/{self.pod['spec']['serviceAccountName']}"
            answer = await self.node.api.ask("POST", f"{account}/token", {"spec": {"expirationSeconds": 3600}})
            (folder / "token").write_text(answer["status"]["token"])
        elif "downwardAPI" in source:
            (folder / "namespace").write_text(self.namespace)  # the only field that our pods request
        else:
            for kind in source.keys() & {"secret", "configMap"}:
                data = await self._fetch_data(kind, source[kind].get("name") or source[kind]["secretName"])
                if data is None:
                    return False
                items = source[kind].get("items") or [{"key": key, "path": key} for key in data]
                for item in items:
                    (folder / item["path"]).write_bytes(data[item["key"]])
        return True

    async def _fetch_data(self, kind: str, name: str) -> Mapping[str, bytes] | None:
        found = await self.node.api.ask("GET", f"/api/v1/namespaces/{self.namespace}/{kind.lower()}s/{name}")
        if found is None:
            return None
        decode = base64.b64decode if kind == "secret" else str.encode
        return {key: decode(text) for key, text in (found.get("data") or {}).items()}

    # ---- containers

    async def _run_containers(self) -> None:
        """Run the init containers, then run the main container according to its restart policy."""
        volumes = await self._wait_for_volumes()
        for container in self.pod["spec"].get("initContainers", []):
            child = await self._start(container, volumes)
            if await child.wait() != 0:
                raise RuntimeError(f"{self._path}: {container['name']} failed")
        (container,) = self.pod["spec"]["containers"]
        while True:
            child = await self._start(container, volumes)
            watching = asyncio.create_task(self._watch(container))
            try:
                exit_code = await child.wait()
            finally:
                watching.cancel()
                await end_child(child, deadline_s=self.pod["spec"]["terminationGracePeriodSeconds"])
            if self.pod["spec"]["restartPolicy"] == "Never":
                await self._report("Failed" if exit_code else "Succeeded", is_ready=False, exit_code=exit_code)
                return
            self.restarts += 1
            await asyncio.sleep(RESTART_SECONDS)

    async def _start(self, container: Any, volumes: Mapping[str, Path]) -> Child:
        mounts = sorted(container.get("volumeMounts", []), key=lambda mount: mount["mountPath"] == TMP)
        pairs = [text for mount in mounts for text in (str(volumes[mount["name"]]), mount["mountPath"])]
        command = container.get("command") or [str(ROOT / ".venv/bin/python"), "-m"]  # our images' entry point
        words = [EVERYWHERE.sub(self.address, text) for text in (*command, *container.get("args", []))]
        environment = {
            "PATH": f"{ROOT / '.venv/bin'}:{fetch_anvil().parent}:{os.environ['PATH']}",
            "HOME": TMP,
            "PYTHONPATH": str(ROOT),
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(self.node.api.port),
            "HOSTS": str(self.node.directory / "hosts"),
            "OPT": str(self.node.opt) if "kafka" in container["image"] else "",
            "DIRECTORY": str(ROOT),
            **{entry["name"]: await self._read(entry) for entry in container.get("env", [])},
        }
        if code := self.node.releases.get(container["image"].rpartition(":")[2]):
            pairs = [str(code), RELEASE, *pairs]
            environment |= {"PYTHONPATH": RELEASE, "DIRECTORY": RELEASE}
        log = self.node.directory / "logs" / f"{self.pod['metadata']['name']}.{container['name']}.log"
        log.parent.mkdir(exist_ok=True)
        enter = ["unshare", "--mount", "--propagation=private", "sh", "-ec", ENTER, "enter", *pairs, "--", *words]
        return await spawn_child(enter, log, environment=environment)

    async def _read(self, entry: Any) -> str:
        """Return a variable's value. Like a kubelet, wait for a Secret or ConfigMap that does not exist yet."""
        for kind, place in entry.get("valueFrom", {}).items():
            while (data := await self._fetch_data(kind.removesuffix("KeyRef"), place["name"])) is None:
                await asyncio.sleep(POLL_SECONDS)
            return data[place["key"]].decode()
        return EVERYWHERE.sub(self.address, str(entry.get("value", "")))

    async def _watch(self, container: Any) -> None:
        """Update the pod's status whenever the result of its readiness probe changes."""
        reported = None
        while True:
            is_ready = await self._probe(container)
            if is_ready != reported:
                await self._report("Running", is_ready=is_ready)
                reported = is_ready
            await asyncio.sleep(READY_AGAIN_SECONDS)

    async def _probe(self, container: Any) -> bool:
        probe = container.get("readinessProbe")
        if probe is None:
            return True
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        port = ports[(probe.get("httpGet") or probe["tcpSocket"])["port"]]
        with suppress(OSError, aiohttp.ClientError, TimeoutError, json.JSONDecodeError):
            if "tcpSocket" in probe:
                _, writer = await asyncio.open_connection(self.address, port)
                writer.close()
                return True
            url = f"http://{self.address}:{port}{probe['httpGet']['path']}"
            async with aiohttp.request("GET", url, timeout=aiohttp.ClientTimeout(5)) as response:
                return response.status == 200
        return False


@asynccontextmanager
async def run_node(api: Api, directory: Path, opt: Path) -> AsyncIterator[Node]:
    """Run a fake node for the duration of the block, then stop all of its processes."""
    node = Node(api, directory, opt)
    running = asyncio.create_task(node.run())
    try:
        yield node
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        await node.stop()
