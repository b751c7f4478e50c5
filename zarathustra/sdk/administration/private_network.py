"""The folder of a network on one server: a website's folder, plus a chain, its administrator and an operator."""

import secrets
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import tomli_w
from yarl import URL

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import ACCOUNTS, DAY_S, PLAIN_FIELDS, parse_parameters
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import PRIVATE_RANGES
from zarathustra.core.types import Address
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.accounts.profiles import read_password_file
from zarathustra.sdk.administration.founding import compute_scoring_hours
from zarathustra.sdk.administration.website import MOUNTED, WebsiteFolder, create_service_key
from zarathustra.sdk.operators.compose import MOUNT, SITE_ADDRESSES, find_uid, format_variables, give_to_containers
from zarathustra.sdk.operators.key_folder import KeyFolder, create_keys
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore, read_address
from zarathustra.system.atomic_files import sync_folder

CHAIN_URL: Final = "http://chain:9100"  # inside the Compose project
TEMPLATES: Final = {
    "compose.private.yaml": "compose.private.yaml",
    "compose.operator.yaml": "compose.yaml",
    "private.caddy": "private.caddy",
}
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

    def create(self, url: URL, templates: Path, overrides: Mapping[str, Any], *, image: str) -> None:
        """Write the whole folder or nothing. Its first `docker compose up` deploys the contracts.

        Raises Invalid(FILE_EXISTS) if the folder is not empty, and Invalid(BAD_SETTING) for a wrong parameter.
        """
        if self.path.exists() and (not self.path.is_dir() or any(self.path.iterdir())):
            advice = "if it is this network's folder, run `docker compose up -d` there"
            raise Invalid(Reason.FILE_EXISTS, f"{self.path} already exists: {advice}")
        draft = PrivateFolder(self.path.with_name(f".{self.path.name}.{secrets.token_hex(4)}"))
        try:
            draft._fill(url, templates, overrides, image)
            draft.path.replace(self.path)
        finally:
            shutil.rmtree(draft.path, ignore_errors=True)
        sync_folder(self.path.parent)

    def _fill(self, url: URL, templates: Path, overrides: Mapping[str, Any], image: str) -> None:
        self.prepare(templates, [CHAIN_URL])
        self._copy(templates, TEMPLATES)
        self._write(".gitignore", "*\n")
        create_service_key(self.administrator_key)
        parameters = build_parameters(read_address(self.administrator_key), overrides)
        self._write(str(self.parameters_file.relative_to(self.path)), tomli_w.dumps(parameters))
        create_keys(self.operator.path)
        (self.path / "data").mkdir(mode=0o700)
        for name in VOLUMES:
            (self.path / "data" / name).mkdir()
        (self.path / "data" / "certificates").chmod(0o777)  # Caddy is root, but has no right to override permissions
        self._write(".env", format_variables(self._list_compose_variables(url, image)))
        hours = compute_scoring_hours(parse_parameters(parameters))
        self._write_settings(
            chain={},
            portal=PORTAL_SETTINGS,
            relayer={**RELAYER_SETTINGS, "SCORING_HOURS": hours},
            operator=self._list_operator_settings(),
        )
        give_to_containers(*(self.path / name for name in MOUNTED), self.administrator_key.parent, self.operator.path)

    def _list_compose_variables(self, url: URL, image: str) -> dict[str, str]:
        chain_id = secrets.choice(CHAIN_IDS)
        funded = (read_address(self.administrator_key), self.relayer_address, *self.operator.gas_accounts)
        return {
            "COMPOSE_PROJECT_NAME": f"zarathustra-{chain_id}",
            "COMPOSE_FILE": "compose.yaml:compose.private.yaml",
            "COMPOSE_PROFILES": "operator",
            "RUNTIME_IMAGE": image,
            "URL": str(url),
            "DOMAIN": str(url.host),
            "WEB_PORT": str(url.port),
            "HTTP_PORT": str(url.port if url.scheme == "http" else 80),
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
            "FORMATS": ",".join(OPT_IN_FORMATS),
            "NETWORK_ENGINES": "float32,exact",
            "LIFETIME_METRICS": "false",
            "PEER_NETWORKS": PRIVATE_RANGES,
            "KEEPER_KEY_FILE": f"{MOUNT}/{self.operator.keeper_file.name}",
            "KEEPER_KEY_PASSWORD_FILE": f"{MOUNT}/{self.operator.password_file.name}",
        }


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
