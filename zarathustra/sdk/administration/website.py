"""The Docker Compose project that runs a network's website: the portal, a relayer and a TLS proxy."""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.sdk.accounts.profiles import read_password_file
from zarathustra.sdk.administration.founding import Founding
from zarathustra.sdk.network.config import dump_network
from zarathustra.sdk.network.published import FILE_NAME
from zarathustra.sdk.operators.compose import DENYLIST, find_uid, format_variables, give_to_containers
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, read_address, save_ecdsa_keystore
from zarathustra.system.atomic_files import PRIVATE, SHARED, replace_file
from zarathustra.system.manual import link_pages

TEMPLATES: Final = {
    "compose.yaml": "compose.website.yaml",
    "Caddyfile": "Caddyfile",
    "prometheus.yaml": "prometheus.yaml",
    "alertmanager.sh": "alertmanager.sh",
    "alerts.yaml": "../k8s/charts/zarathustra/monitoring/alerts.yaml",
}
MOUNTED: Final = ("relayer", "public", "private")  # the first to be created marks the folder as ours
SETTINGS_HEADER: Final = "# Settings of the {}, from docs/reference/settings.md. `docker compose up -d` applies them.\n"


@dataclass(frozen=True)
class WebsiteFolder:
    """A website's folder. Only the files in `public` may be published."""

    path: Path

    @property
    def network_file(self) -> Path:
        return self.path / "public" / FILE_NAME

    @property
    def deployment_file(self) -> Path:
        return self.path / "public" / "deployment.json"

    @property
    def relayer_address(self) -> Address:
        return read_address(self._relayer_key)

    @property
    def _relayer_key(self) -> Path:
        return self.path / "relayer" / "key.json"

    def validate_unused(self) -> None:
        """Raise Invalid(FILE_EXISTS) unless the folder is new, empty, or left by a deployment that failed."""
        if self.network_file.exists():
            raise Invalid(Reason.FILE_EXISTS, "this folder already has a network: move it away first", path=self.path)
        if self.path.exists() and any(self.path.iterdir()) and not self._relayer_key.parent.is_dir():
            raise Invalid(Reason.FILE_EXISTS, "the website's folder is not empty", path=self.path)

    def prepare(self, templates: Path, rpc_urls: Sequence[str]) -> None:
        """Write the files that do not depend on the contracts, so that an unwritable folder costs no gas."""
        for name in MOUNTED:
            (self.path / name).mkdir(mode=0o755 if name == "public" else 0o700, parents=True, exist_ok=True)
        create_service_key(self._relayer_key)
        self._copy(templates, TEMPLATES)
        self._write(".gitignore", "/private\n/relayer\n/*.env\n")
        self._write("private/rpc-urls", ",".join(rpc_urls), mode=PRIVATE)
        self._write(f"private/{DENYLIST}", "")

    def finish(self, founding: Founding, record: DeploymentRecord, *, image: str) -> None:
        """Write the network file and the settings, once the contracts are deployed."""
        replace_file(self.deployment_file, dump_record(record).encode(), mode=SHARED)
        project = f"zarathustra-{record.deployment.attestation_center.hex()[:8]}"  # a new network needs new volumes
        compose = {"COMPOSE_PROJECT_NAME": project, "DOMAIN": founding.domain, "RUNTIME_IMAGE": image}
        self._write(".env", format_variables({**compose, "KEYS_UID": str(find_uid())}), mode=PRIVATE)
        self._write_settings(
            portal={"PUBLIC_EXPLORER_URL": founding.chain.explorer_url},
            relayer=founding.build_relayer_settings(record.parameters),
        )
        # Last, because the command refuses to run again once this file exists.
        self._write(f"public/{FILE_NAME}", dump_network(founding.build_network_file(record)))
        give_to_containers(*(self.path / name for name in MOUNTED))

    def _copy(self, templates: Path, names: Mapping[str, str]) -> None:
        for name, template in names.items():
            self._write(name, (templates / template).read_text(encoding="utf-8"))
            (self.path / name).chmod(0o644)  # Caddy and Prometheus run as other users, whatever our umask is

    def _write_settings(self, **settings: Mapping[str, str]) -> None:
        for service, variables in settings.items():
            header = link_pages(SETTINGS_HEADER.format(service))
            self._write(f"{service}.env", header + format_variables(variables), mode=PRIVATE)

    def _write(self, name: str, text: str, *, mode: int = SHARED) -> None:
        replace_file(self.path / name, text.encode(), mode=mode)


def create_service_key(keystore: Path) -> None:
    """Generate a keystore unless it exists, with a random password in the file `password` next to it."""
    if not keystore.exists():
        keystore.parent.mkdir(mode=0o700, exist_ok=True)
        password = keystore.with_name("password")
        replace_file(password, secrets.token_hex(32).encode(), mode=PRIVATE)
        cost = KeystoreCost.DEVELOPMENT  # 256 random bits need no stretching
        save_ecdsa_keystore(keystore, EcdsaSecretKey.generate(), read_password_file(password), cost=cost)
