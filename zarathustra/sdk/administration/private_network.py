"""The folder of a network on one server: a website's folder, plus a chain, its administrator and an operator."""

import os
import secrets
import shlex
import shutil
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import tomli_w
from yarl import URL

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import ACCOUNTS, DAY_S, PLAIN_FIELDS, parse_parameters
from zarathustra.core.config_files import decode_text
from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import PRIVATE_RANGES, IpNetwork
from zarathustra.core.types import Address
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.sdk.accounts.profiles import read_password_file
from zarathustra.sdk.administration import website
from zarathustra.sdk.administration.env_file import parse_variables, set_variables
from zarathustra.sdk.administration.folder_release import RELEASE_0_6, RELEASE_FILE, build_release, load_release
from zarathustra.sdk.administration.founding import compute_scoring_hours
from zarathustra.sdk.administration.server_address import ServerAddress, format_ranges, list_ipv6_variables
from zarathustra.sdk.administration.website import MOUNTED, WebsiteFolder, create_service_key
from zarathustra.sdk.network.config import PROCESSOR_ENGINES
from zarathustra.sdk.operators.compose import MOUNT, SITE_ADDRESSES, find_uid, format_variables, give_to_containers
from zarathustra.sdk.operators.key_folder import KeyFolder, create_keys
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore, read_address
from zarathustra.system.atomic_files import PRIVATE, replace_file, sync_folder

CHAIN_URL: Final = "http://chain:9100"  # inside the Compose project
TEMPLATES: Final = {
    **website.TEMPLATES,
    "compose.private.yaml": "compose.private.yaml",
    "compose.operator.yaml": "compose.yaml",
    "Caddyfile": "private.caddy",
}
OVERRIDE_FILE: Final = "compose.override.yaml"
OVERRIDE_TEXT: Final = "# Your own changes to the Compose project. Upgrades keep this file.\nservices: {}\n"
# Caddy is root, but has no right to override permissions. Other users cannot enter `data`.
CERTIFICATE_FILE: Final = "data/tls/site.pem"
CADDY_FOLDERS: Final = {"data/certificates": 0o777, "data/tls": 0o755}
VOLUMES: Final = ("broker", "certificates", "chain", "mirror", "portal", "relayer", "store", "table", "votes")
# Each network draws its own id, so that a signature for one is void on all others. Public chains rarely use this range.
CHAIN_IDS: Final = range(2**30, 2**31)
# Periods in seconds go on while the server is off, so each one outlasts a long weekend. A block takes four seconds.
PRESET: Final = {
    "min_operators": 1,
    "epoch_blocks": 75,
    "activation_delay": 75,
    "min_dispute_blocks": 150,
    "release_delay_s": 60,  # every block is final
    "release_time_s": 14 * DAY_S,
    "claim_time_s": 4 * DAY_S,
    "turn_time_s": 14 * DAY_S,  # it begins by itself, even if the server is off for the holidays
}
FIXED: Final = frozenset({"min_operators", "stake_token"})
RELAYER_SETTINGS: Final = {"MAX_BONDS": "ETH=1000000", "DAILY_GAS_BUDGET": "2 ETH", "MAX_STORED_BYTES": str(32 << 30)}
PORTAL_SETTINGS: Final = {"REQUESTS_PER_MINUTE": "6000"}  # a class can share one IP address


@dataclass(frozen=True)
class PrivateFolder(WebsiteFolder):
    """The folder of a network on one server, which holds all of its keys, settings and data."""

    @property
    def operator(self) -> KeyFolder:
        return KeyFolder(self.path / "operator")

    @property
    def administrator_key(self) -> Path:
        return self.path / "administrator" / "key.json"

    @property
    def parameters_file(self) -> Path:
        return self.administrator_key.with_name("parameters.toml")

    def load_administrator_key(self) -> EcdsaSecretKey:
        password = read_password_file(self.administrator_key.with_name("password"))
        return load_ecdsa_keystore(self.administrator_key, password)

    def validate(self) -> None:
        """Raise Invalid(BAD_SETTING) unless this is the folder of a private network."""
        if not self.administrator_key.exists():
            raise Invalid(Reason.BAD_SETTING, f"{self.path} is not a folder from `network create --chain private`")

    def read(self, name: str) -> str | None:
        """Return a file's text, or None if it does not exist. Raises Invalid(BAD_SETTING)."""
        try:
            return decode_text((self.path / name).read_bytes()).replace("\r\n", "\n")
        except FileNotFoundError:
            return None
        except NotUnicodeError as error:
            raise Invalid(Reason.BAD_SETTING, str(error), path=self.path / name) from error

    def read_variables(self) -> dict[str, str]:
        """Return the variables in `.env`. Raises Invalid(BAD_SETTING) if an essential one is missing."""
        variables = parse_variables(self.read(".env") or "")
        if missing := [
            name for name in ("COMPOSE_FILE", "RUNTIME_IMAGE", "URL", "CHAIN_ID") if not variables.get(name)
        ]:
            raise Invalid(Reason.BAD_SETTING, f"{self.path / '.env'} lacks {missing[0]}: restore it from a backup")
        return variables

    def set_address(self, address: ServerAddress) -> None:
        """Save a new address, which the next `docker compose up` publishes. Raises Invalid(BAD_SETTING)."""
        self._validate_upgraded()
        if address.certificate:
            self.save(CERTIFICATE_FILE, address.certificate)
        self._set_variables(address.list_variables())

    def allow(self, ranges: Sequence[IpNetwork]) -> None:
        """Limit access to these ranges, or lift the limit if there are none. Raises Invalid(BAD_SETTING)."""
        self._validate_upgraded()
        self._set_variables({"ALLOWED_RANGES": format_ranges(ranges)})

    def save(self, name: str, content: bytes, *, mode: int = 0o644) -> None:
        """Write a file, and keep its mode and owner. A new one gets exactly `mode`, and the folder's owner."""
        path = self.path / name
        self._create_folder(path.parent, 0o700)
        known = path.stat() if path.exists() else None
        replace_file(path, content, mode=0o600)
        if known is None:
            path.chmod(mode)
        _give_to_owner(path, known or self.path.stat())

    def create_data_folders(self) -> None:
        """Create the missing folders that the containers mount."""
        modes = {"data": 0o700, **{f"data/{name}": 0o755 for name in VOLUMES}, **CADDY_FOLDERS}
        for name, mode in modes.items():
            self._create_folder(self.path / name, mode)

    def create(self, url: URL | ServerAddress, templates: Path, overrides: Mapping[str, Any], *, image: str) -> None:
        """Write the whole folder or nothing. Its first `docker compose up` deploys the contracts.

        Raises Invalid(FILE_EXISTS) if the folder is not empty, and Invalid(BAD_SETTING) for a wrong parameter.
        """
        if self.path.exists() and (not self.path.is_dir() or any(self.path.iterdir())):
            advice = "if it is this network's folder, run `docker compose up -d` there"
            raise Invalid(Reason.FILE_EXISTS, f"{self.path} already exists: {advice}")
        draft = PrivateFolder(self.path.with_name(f".{self.path.name}.{secrets.token_hex(4)}"))
        try:
            draft._fill(templates, overrides, image)
            draft.set_address(ServerAddress(url) if isinstance(url, URL) else url)
            draft.path.replace(self.path)
        finally:
            shutil.rmtree(draft.path, ignore_errors=True)
        sync_folder(self.path.parent)

    def _validate_upgraded(self) -> None:
        self.validate()
        if load_release(self.path) is RELEASE_0_6:  # its Compose files would ignore the setting
            raise Invalid(Reason.BAD_SETTING, f"first run `zarathustra network upgrade {shlex.quote(str(self.path))}`")

    def _set_variables(self, variables: Mapping[str, str]) -> None:
        self.save(".env", set_variables(self.read(".env") or "", variables).encode())

    def _create_folder(self, path: Path, mode: int) -> None:
        if not path.exists():
            path.mkdir()
            path.chmod(mode)
            _give_to_owner(path, self.path.stat())

    def _fill(self, templates: Path, overrides: Mapping[str, Any], image: str) -> None:
        self.prepare(templates, [CHAIN_URL])
        self._copy(templates, TEMPLATES)
        self._write(RELEASE_FILE, build_release(read_templates(templates)).dump())
        self._write(OVERRIDE_FILE, OVERRIDE_TEXT)
        self._write(".gitignore", "*\n")
        create_service_key(self.administrator_key)
        parameters = build_parameters(read_address(self.administrator_key), overrides)
        self._write(str(self.parameters_file.relative_to(self.path)), tomli_w.dumps(parameters))
        create_keys(self.operator.path)
        self.create_data_folders()
        self._write(".env", format_variables(self._list_compose_variables(image)), mode=PRIVATE)
        hours = compute_scoring_hours(parse_parameters(parameters))
        self._write_settings(
            chain={},
            portal=PORTAL_SETTINGS,
            relayer={**RELAYER_SETTINGS, "SCORING_HOURS": hours},
            operator=self._list_operator_settings(),
        )
        give_to_containers(*(self.path / name for name in MOUNTED), self.administrator_key.parent, self.operator.path)

    def _list_compose_variables(self, image: str) -> dict[str, str]:
        chain_id = secrets.choice(CHAIN_IDS)
        funded = (read_address(self.administrator_key), self.relayer_address, *self.operator.gas_accounts)
        return {
            "COMPOSE_PROJECT_NAME": f"zarathustra-{chain_id}",
            "COMPOSE_FILE": f"compose.yaml:compose.private.yaml:{OVERRIDE_FILE}",
            "COMPOSE_PROFILES": "operator",
            "RUNTIME_IMAGE": image,
            "ALLOWED_RANGES": "",
            "LARGE": "false",
            "BASES": "",
            "MAX_TFLOP": "",
            "RUNBOOKS_URL": "",
            **list_ipv6_variables(chain_id),
            "PEER_NETWORKS": PRIVATE_RANGES,
            "CHAIN_ID": str(chain_id),
            "FUNDED_ACCOUNTS": ",".join(map(format_address, funded)),
            "OPERATORS": format_address(Address(self.operator.operator_id)),
            "ENV_FILE": "operator.env",
            "KEYS": "./operator",
            "KEYS_UID": str(find_uid()),
        }

    def _list_operator_settings(self) -> dict[str, str]:
        return {
            **SITE_ADDRESSES,
            "ETH_RPC_URLS": CHAIN_URL,
            "FORMATS": ",".join(KNOWN_FORMATS),
            "NETWORK_ENGINES": ",".join(PROCESSOR_ENGINES),
            "LIFETIME_METRICS": "false",
            "PEER_NETWORKS": PRIVATE_RANGES,
            "KEEPER_KEY_FILE": f"{MOUNT}/{self.operator.keeper_file.name}",
            "KEEPER_KEY_PASSWORD_FILE": f"{MOUNT}/{self.operator.password_file.name}",
        }


def read_templates(templates: Path) -> dict[str, str]:
    """Return the text of each file that a release copies into the folder."""
    return {name: (templates / source).read_text(encoding="utf-8") for name, source in TEMPLATES.items()}


def _give_to_owner(path: Path, owned: os.stat_result) -> None:
    """Undo the effect of sudo, after which the containers and the administrator could not use the file."""
    if sys.platform != "win32" and os.getuid() == 0:
        os.chown(path, owned.st_uid, owned.st_gid)


def build_parameters(administrator: Address, overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Return the content of the parameters file, which gives the administrator every role. Raises Invalid."""
    if refused := sorted(overrides.keys() - (set(PLAIN_FIELDS) - FIXED)):
        raise Invalid(Reason.BAD_SETTING, f"a private network cannot set {', '.join(refused)}")
    address = format_address(administrator)
    document = {**dict.fromkeys(("admin", *ACCOUNTS), address), "founders": [address], **PRESET, **overrides}
    try:
        parse_parameters(document)
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, f"cannot use the network's parameters: {error}") from error
    return document
