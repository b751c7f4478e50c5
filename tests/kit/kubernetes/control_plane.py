"""A Kubernetes control plane without nodes: etcd, the API server and the controllers as processes on loopback.

`KUBERNETES_PROGRAMS` names a folder with `etcd`, `kube-apiserver`, `kube-controller-manager` and `prometheus`.
"""

import asyncio
import os
import secrets
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

import aiohttp
import pytest
import yaml
from Crypto.PublicKey import RSA

from devnet.parts.ports import find_free_port
from devnet.running.children import end_child, spawn_child

PROGRAMS: Final = "KUBERNETES_PROGRAMS"
START_SECONDS: Final = 300.0  # startup takes 7 s on two idle cores
STOP_SECONDS: Final = 10.0
POLL_SECONDS: Final = 0.25
LEFT_OUT: Final = ("node-lifecycle", "node-ipam", "endpoints", "endpointslice")


def find_programs() -> Path:
    """Return the folder with the Kubernetes binaries. Skips the test if it is not set or the user is not root."""
    folder = os.environ.get(PROGRAMS)
    if folder is None:
        pytest.skip(f"no Kubernetes: {PROGRAMS} names no folder with its programs (tests/README.md)")
    if os.getuid() != 0:
        pytest.skip("only root may mount what pods mount")
    return Path(folder)


async def wait_until(condition: Callable[[], Awaitable[bool]], *, seconds: float) -> None:
    """Poll until the condition holds. Pods need a longer timeout than `tests.kit.waiting` allows."""
    async with asyncio.timeout(seconds):
        while not await condition():
            await asyncio.sleep(POLL_SECONDS)


@dataclass(frozen=True)
class Api:
    """A client for the Kubernetes API server, with admin rights."""

    session: aiohttp.ClientSession
    port: int
    kubeconfig: Path

    async def ask(self, method: str, path: str, body: object = None, *, kind: str = "application/json") -> Any:
        """Send a request and return the JSON response, or None for 404 (not found) and 409 (conflict)."""
        async with self.session.request(method, path, json=body, headers={"Content-Type": kind}) as response:
            if response.status in {404, 409}:
                return None
            response.raise_for_status()
            return await response.json()

    async def list(self, resource: str) -> list[Any]:
        """List all objects of a core API resource, across namespaces."""
        return list((await self.ask("GET", f"/api/v1/{resource}"))["items"])


@asynccontextmanager
async def run_control_plane(programs: Path, directory: Path) -> AsyncIterator[Api]:
    """Run etcd, the API server and the controller manager. Yields a client once the API server is ready."""
    etcd, peer, port, other = (find_free_port() for _ in range(4))
    token = secrets.token_hex(16)
    key, kubeconfig = directory / "accounts.key", directory / "kubeconfig"
    key.write_bytes(RSA.generate(2048).export_key())
    (directory / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    kubeconfig.write_text(_build_kubeconfig(port, token))
    commands = {
        "etcd": [
            f"--data-dir={directory / 'etcd'}",
            "--unsafe-no-fsync",
            *(f"--{name}=http://127.0.0.1:{etcd}" for name in ("listen-client-urls", "advertise-client-urls")),
            *(f"--{name}=http://127.0.0.1:{peer}" for name in ("listen-peer-urls", "initial-advertise-peer-urls")),
            f"--initial-cluster=default=http://127.0.0.1:{peer}",
        ],
        "kube-apiserver": [
            f"--etcd-servers=http://127.0.0.1:{etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={port}",
            f"--cert-dir={directory / 'certificates'}",
            f"--token-auth-file={directory / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.202.0.0/24",
            "--endpoint-reconciler-type=none",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
        ],
        "kube-controller-manager": [
            f"--kubeconfig={kubeconfig}",
            f"--secure-port={other}",
            "--bind-address=127.0.0.1",
            f"--cert-dir={directory / 'controller-certificates'}",
            f"--root-ca-file={directory / 'certificates' / 'apiserver.crt'}",
            f"--service-account-private-key-file={key}",
            "--leader-elect=false",
            # By default, the autoscaler syncs every 15 s and waits 5 minutes before it scales down.
            "--horizontal-pod-autoscaler-sync-period=1s",
            "--horizontal-pod-autoscaler-downscale-stabilization=90s",  # a new replica must have time to start
            # Disable the node controllers, and the endpoint controllers, which reject loopback addresses.
            f"--controllers=*,{','.join(f'-{name}-controller' for name in LEFT_OUT)}",
        ],
    }
    async with (
        _run(programs, directory, commands, ["etcd", "kube-apiserver"]),
        _open_api(port, token, kubeconfig) as api,
    ):
        await wait_until(partial(_is_ready, api), seconds=START_SECONDS)
        async with _run(programs, directory, commands, ["kube-controller-manager"]):
            yield api


@asynccontextmanager
async def _run(
    programs: Path, directory: Path, commands: dict[str, list[str]], names: Sequence[str]
) -> AsyncIterator[None]:
    children = [await spawn_child([str(programs / name), *commands[name]], directory / f"{name}.log") for name in names]
    try:
        yield
    finally:
        for child in reversed(children):
            await end_child(child, deadline_s=STOP_SECONDS)


@asynccontextmanager
async def _open_api(port: int, token: str, kubeconfig: Path) -> AsyncIterator[Api]:
    trust = ssl.create_default_context()
    trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE  # we just started this server, on loopback
    async with aiohttp.ClientSession(
        f"https://127.0.0.1:{port}",
        headers={"Authorization": f"Bearer {token}"},
        connector=aiohttp.TCPConnector(ssl=trust),
    ) as session:
        yield Api(session, port, kubeconfig)


async def _is_ready(api: Api) -> bool:
    try:
        async with api.session.get("/readyz") as response:
            return response.status == 200
    except aiohttp.ClientError:
        return False


def _build_kubeconfig(port: int, token: str) -> str:
    cluster = {"server": f"https://127.0.0.1:{port}", "insecure-skip-tls-verify": True}
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
    )
