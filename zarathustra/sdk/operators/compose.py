"""Prepares an operator's key folder for Docker Compose, which mounts it into the containers."""

import os
import sys
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Final

from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.service_settings import ServiceSettings
from zarathustra.system.atomic_files import PRIVATE, replace_file
from zarathustra.system.manual import link_pages

ENV_FILE: Final = "compose.env"
PROJECT_FILE: Final = "compose-project"  # outlives the env file, which users delete to apply other options
GATEWAY_PORTS: Final = range(10_000, 30_000)  # below those of Kubernetes and of outgoing connections
MOUNT: Final = "/run/zarathustra"
IMAGE_UID: Final = 10001
GATEWAY_FOLDER: Final = "gateway"  # the gateway faces the internet, so it mounts only this folder, which has no keys
DENYLIST: Final = "denylist.txt"
SITE_ADDRESSES: Final = {
    "KAFKA_BOOTSTRAP_SERVERS": "broker:9092",
    "IPFS_API_URL": "http://store:9100",
    "GATEWAY_URL": "http://gateway:9100",
}
WEBHOOK: Final = "ALERT_WEBHOOK_URL"
RUNBOOKS: Final = "docs/guides/runbooks.md"
HEADER: Final = "# Written by `zarathustra operator init`. Add any setting of docs/reference/settings.md.\n"


@dataclass(frozen=True)
class Compose:
    """The Docker Compose target of `operator init`, for `deploy/compose/compose.yaml`."""

    program: ClassVar = ("docker", "compose")

    keys: KeyFolder
    repository: str
    tag: str
    domain: str | None = None  # of the gateway, if Compose also runs its TLS proxy
    website: str = ""  # of the network, whose manual the alerts link to

    @property
    def file(self) -> Path:
        return self.keys.path / ENV_FILE

    @property
    def site_addresses(self) -> Mapping[str, str]:
        """The settings that name the operator's own broker, store and gateway."""
        return SITE_ADDRESSES

    @property
    def project(self) -> str | None:
        """The operator's own Compose project, which keeps its volumes apart from other operators' on this machine.

        It is None for a folder from before 0.6.0, whose slashing-protection database is in the default project.
        """
        if (file := self.keys.path / PROJECT_FILE).exists():
            return file.read_text(encoding="utf-8").strip()
        is_installed = (self.keys.path / "deployment.json").exists()
        return None if is_installed else f"zarathustra-{self.keys.operator_id.hex()[:8]}"

    def find_upload(self) -> str | None:
        """Return where the keys would be uploaded: always None, because Compose mounts them from their folder."""
        return None

    def install(self, settings: ServiceSettings) -> None:
        """Write the deployment file and the secrets next to the keys, where the containers can read them."""
        if project := self.project:
            replace_file(self.keys.path / PROJECT_FILE, project.encode(), mode=PRIVATE)
        contents = {_get_secret_file_name(name): content for name, content in settings.files.items()}
        for folder in (self.keys.path, *([self.keys.path / GATEWAY_FOLDER] if settings.has_site else [])):
            folder.mkdir(mode=0o700, exist_ok=True)
            for name, content in {**contents, "deployment.json": settings.deployment.encode()}.items():
                replace_file(folder / name, content, mode=PRIVATE)
        if settings.has_site:
            (self.keys.path / GATEWAY_FOLDER / DENYLIST).touch()
        give_to_containers(self.keys.path, *self.keys.path.glob(GATEWAY_FOLDER))

    def replace_secret(self, name: str, content: bytes) -> bool:
        """Replace every installed copy of a secret setting, and return whether one changed."""
        copies = (self.keys.path / folder / _get_secret_file_name(name) for folder in ("", GATEWAY_FOLDER))
        outdated = [file for file in copies if file.exists() and file.read_bytes() != content]
        for file in outdated:
            owner = file.stat().st_uid
            replace_file(file, content, mode=PRIVATE)
            if sys.platform != "win32":
                os.chown(file, owner, -1)
        return bool(outdated)

    def format_file(self, settings: ServiceSettings) -> str:
        """Return the content of the Compose env file. Except for the alerts' webhook, secrets are in other files."""
        variables = {
            "COMPOSE_PROFILES": "operator,site" if settings.has_site else "operator",
            **(_list_project_variables(self.project) if self.project else {}),
            "ENV_FILE": str(self.file.absolute()),
            "KEYS": str(self.keys.path.absolute()),
            "KEYS_UID": str(find_uid()),
            "RUNTIME_IMAGE": f"{self.repository}:{self.tag}",
            "EVALUATOR_IMAGE": f"{settings.get_evaluator_repository(self.repository)}:{self.tag}",
            "NETWORK_ENGINES": ",".join(settings.engines),
            **({"RUNBOOKS_URL": link_pages(RUNBOOKS, website=self.website)} if self.website else {}),
            **settings.plain,
            **{
                f"{name.removesuffix('_FILE')}_FILE": f"{MOUNT}/{_get_secret_file_name(name)}"
                for name in settings.files
            },
        }
        if settings.has_site:
            variables.setdefault("DENYLIST_FILE", f"{MOUNT}/{DENYLIST}")
        if self.domain:
            variables |= {"COMPOSE_PROFILES": "operator,site,tls", "GATEWAY_DOMAIN": self.domain}
        if WEBHOOK in settings.plain and "monitoring" not in variables["COMPOSE_PROFILES"]:
            variables["COMPOSE_PROFILES"] += ",monitoring"
        if self.keys.keeper_file.exists():
            variables["KEEPER_KEY_FILE"] = f"{MOUNT}/{self.keys.keeper_file.name}"
            variables["KEEPER_KEY_PASSWORD_FILE"] = f"{MOUNT}/{self.keys.password_file.name}"
        return link_pages(HEADER) + format_variables(variables)

    def list_commands(self, deploy: Path) -> tuple[list[str], list[str]]:
        """Return the commands that start and check the operator. `deploy` is the repository's `deploy` folder."""
        compose = self._build_command(deploy, self.file)
        doctor = ["python", "-m", "zarathustra.cli", "operator", "doctor", MOUNT]
        return [*compose, "up", "--detach", "--no-build"], [*compose, "exec", "performer", *doctor]

    def build_dry_run(self, deploy: Path, file: Path) -> list[str]:
        """Return a command that changes nothing, and fails if Compose refuses the variables in `file`."""
        return [*self._build_command(deploy, file), "config", "--quiet"]

    def _build_command(self, deploy: Path, file: Path) -> list[str]:
        return [*self.program, "-f", str(deploy / "compose" / "compose.yaml"), "--env-file", str(file)]


def format_variables(variables: Mapping[str, str]) -> str:
    """Format variables as the lines of a Compose env file."""
    return "".join(f"{name}={_quote(value)}\n" for name, value in variables.items())


def give_to_containers(*folders: Path) -> None:
    """If we are root, make the containers' user the owner of these folders and their files."""
    if sys.platform != "win32" and os.getuid() == 0:
        for path in (path for folder in folders for path in (folder, *folder.iterdir())):
            os.chown(path, IMAGE_UID, -1, follow_symlinks=False)


def find_uid() -> int:
    """Return the uid for the containers: the keys' owner, who alone can read them, unless that is root."""
    return (0 if sys.platform == "win32" else os.getuid()) or IMAGE_UID


def _list_project_variables(project: str) -> dict[str, str]:
    port = GATEWAY_PORTS[zlib.crc32(project.encode()) % len(GATEWAY_PORTS)]
    return {"COMPOSE_PROJECT_NAME": project, "GATEWAY_PORT": f"127.0.0.1:{port}"}


def _get_secret_file_name(setting: str) -> str:
    return setting.lower().replace("_", "-")


def _quote(value: str) -> str:
    """Single-quote a value for the env file, so that Compose does not expand `$`."""
    return "'" + value.replace("'", "\\'") + "'"
