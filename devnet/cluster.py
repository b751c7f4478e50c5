"""Reads and writes Secrets and ConfigMaps in the Kubernetes cluster that this process runs in.

The pod's service account may write these in its namespace. It can read a Secret only to add a market.
"""

import base64
import os
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal

import aiohttp
from yarl import URL

from zarathustra.system.atomic_files import PRIVATE, replace_file

ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")  # where Kubernetes mounts it
DEVELOPMENT_PREFIX: Final = "development-"  # of the key files from `devnet.keys`; dropped in a Secret
# Argo CD can take objects with the release's label for its own, and would delete those that the chart does not render.
KEEP: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false",
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
}


@dataclass(frozen=True)
class Cluster:
    """Kubernetes API client for one Helm release. It prefixes object names with the release's name."""

    session: aiohttp.ClientSession
    namespace: str
    release: str

    async def fetch_config(self, name: str) -> Mapping[str, str]:
        """Return the files in one of the Helm release's ConfigMaps, or no files if the ConfigMap does not exist."""
        async with self.session.get(f"{self._path('ConfigMap')}/{self.release}-{name}") as response:
            if response.status == 404:
                return {}
            response.raise_for_status()
            return dict((await response.json())["data"])

    async def download_keys(self, name: str, folder: Path) -> None:
        """Restore the folder of development keys that `read_files` has put into one of the release's Secrets."""
        async with self.session.get(f"{self._path('Secret')}/{self.release}-{name}") as response:
            response.raise_for_status()
            files = (await response.json())["data"]
        folder.mkdir(mode=0o700, exist_ok=True)  # noqa: ASYNC240  # nothing else runs
        for key, content in files.items():
            replace_file(folder / f"{DEVELOPMENT_PREFIX}{key}", base64.b64decode(content), mode=PRIVATE)

    async def write(self, kind: Literal["ConfigMap", "Secret"], name: str, files: Mapping[str, Path]) -> None:
        """Create or replace a Kubernetes ConfigMap or Secret with the contents of these files."""
        full_name = f"{self.release}-{name}"
        body = {
            "apiVersion": "v1",
            "kind": kind,
            "metadata": {
                "name": full_name,
                "labels": {"app.kubernetes.io/instance": self.release},
                "annotations": KEEP,
            },
            "data" if kind == "ConfigMap" else "stringData": {key: path.read_text() for key, path in files.items()},
        }
        async with self.session.post(self._path(kind), json=body) as response:
            if response.status != 409:
                response.raise_for_status()
                return
        async with self.session.put(f"{self._path(kind)}/{full_name}", json=body) as response:
            response.raise_for_status()

    def _path(self, kind: str) -> str:
        return f"/api/v1/namespaces/{self.namespace}/{kind.lower()}s"


@asynccontextmanager
async def in_cluster(release: str) -> AsyncIterator[Cluster]:
    """Connect to the Kubernetes API with this pod's service account and namespace."""
    token, namespace = (ACCOUNT.joinpath(name).read_text().strip() for name in ("token", "namespace"))
    trust = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"]
    async with aiohttp.ClientSession(
        URL.build(scheme="https", host=host, port=int(port)),
        headers={"Authorization": f"Bearer {token}"},
        connector=aiohttp.TCPConnector(ssl=trust),
    ) as session:
        yield Cluster(session, namespace, release)


def read_files(folder: Path) -> dict[str, Path]:
    """Return an account's development key files, keyed by the file names that a production Secret uses."""
    return {path.name.removeprefix(DEVELOPMENT_PREFIX): path for path in sorted(folder.iterdir())}
