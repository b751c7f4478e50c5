"""Builds the settings of an operator's containers from the network file and Kafka login, separating secrets."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.core.ssrf import PRIVATE_RANGES
from zarathustra.core.types import Address, OperatorId
from zarathustra.files.reading import read_file
from zarathustra.formats.engines import list_known_engines
from zarathustra.formats.opt_in import add_standard_formats
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.store.endpoints import is_loopback

SECRETS: Final = frozenset({"ETH_RPC_URLS", "KAFKA_SASL_PASSWORD"})  # a node's URL can contain an API key
ADDRESSES: Final = ("ETH_RPC_URLS", "IPFS_API_URL", "KAFKA_BOOTSTRAP_SERVERS")
MAX_FILE_BYTES: Final = 512 * 1024  # enough for a certificate bundle; a Kubernetes Secret holds 1 MiB


@dataclass(frozen=True)
class ServiceSettings:
    """The services' settings by variable name. `files` holds those that are passed as private files.

    `has_site` is true if the operator runs its own Kafka broker, store and gateway.
    """

    plain: Mapping[str, str]
    files: Mapping[str, bytes] = field(repr=False)
    deployment: str
    engines: tuple[str, ...]
    has_site: bool = False

    def get_evaluator_repository(self, repository: str) -> str:
        """Return the Docker image repository for the evaluator service.

        This is `repository`, as for the other services, with the suffix `-evaluator` if a scoring engine needs torch.
        """
        needs_torch = any(not engine.is_bit_exact for engine in list_known_engines(self.engines))
        return f"{repository}-evaluator" if needs_torch else repository

    def find_unreachable(self) -> dict[str, str]:
        """Return advice for each address that is missing, or is a loopback address that containers cannot reach."""
        values = {**self.plain, **{name: self.files[name].decode() for name in SECRETS.intersection(self.files)}}
        advice = {}
        for name in ADDRESSES:
            if name not in values:
                advice[name] = f"add --set {name}=…"
            elif any(is_loopback(_parse_host(url.strip())) for url in values[name].split(",")):
                advice[name] = f"containers cannot reach this machine's loopback address: add --set {name}=…"
        return advice


def build_settings(network: NetworkFile, bus: BusAccess | None, overrides: Mapping[str, str]) -> ServiceSettings:
    """Build the settings of an operator's containers from the network file, the Kafka login and `overrides`.

    A setting whose name ends in `_FILE` is the path of a local file, whose content is passed to the containers as a
    private file. Raises Invalid if such a file is unreadable or too large.
    """
    values = {
        "ETH_RPC_URLS": ",".join(network.rpc_urls),
        "IPFS_API_URL": network.ipfs_api_url,
        "IPFS_GATEWAY_URLS": ",".join(network.ipfs_gateway_urls),
        "FORMATS": ",".join(add_standard_formats(network.formats)),
        "LARGE": "true" if any(engine.is_large for engine in list_known_engines(network.engines)) else "",
        "BASES": ",".join(network.bases),
        "MAX_TFLOP": network.max_tflop if network.bases else "",
        "PEER_NETWORKS": PRIVATE_RANGES if network.is_private else "",
        **(_list_kafka_settings(bus) if bus else {}),
        **overrides,
    }
    given = {name: str(value) for name, value in values.items() if value}
    files = {name: given.pop(name).encode() for name in sorted(SECRETS.intersection(given))}
    for name in [name for name in given if name.endswith("_FILE")]:
        secret = name.removesuffix("_FILE")
        files[secret if secret in SECRETS else name] = read_file(Path(given.pop(name)), max_bytes=MAX_FILE_BYTES)
    return ServiceSettings(given, files, dump_record(network.record), network.engines)


def build_site_settings(
    network: NetworkFile, operator: OperatorId, addresses: Mapping[str, str], overrides: Mapping[str, str]
) -> ServiceSettings:
    """Build the settings of an operator with its own broker, store and gateway, which are at `addresses`."""
    own = {**addresses, "OPERATORS": format_address(Address(operator)), "LIFETIME_METRICS": "false", **overrides}
    return replace(build_settings(network, None, own), has_site=True)


def _list_kafka_settings(bus: BusAccess) -> dict[str, object]:
    return {
        "KAFKA_BOOTSTRAP_SERVERS": bus.bootstrap_servers,
        "KAFKA_SECURITY_PROTOCOL": bus.protocol,
        "KAFKA_SASL_MECHANISM": bus.mechanism,
        "KAFKA_SASL_USERNAME": bus.username,
        "KAFKA_SASL_PASSWORD": bus.password,
        "KAFKA_SASL_TOKEN_FILE": bus.token_file,
        "KAFKA_SSL_CA_FILE": bus.ca_file,
        "KAFKA_SSL_CERT_FILE": bus.cert_file,
        "KAFKA_SSL_KEY_FILE": bus.key_file,
    }


def _parse_host(url: str) -> str:
    try:
        return urlsplit(url if "://" in url else f"//{url}").hostname or ""
    except ValueError:  # the services will report the malformed URL
        return ""
