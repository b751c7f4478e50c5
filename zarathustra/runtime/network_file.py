"""Parses and formats the network file, which lists a network's RPC nodes, IPFS endpoints and contract addresses.

The file comes from a website or an operator, and contains no secret. If its deployment has the contract Gateways, files
go through the gateways that operators publish there, and no IPFS address is needed. `ipfs_api_url` is the user's own
IPFS node, which also stores what the user publishes. `ipfs_gateway_urls` are further sources for downloads.

`engines` says what equipment the operators have. All run `float32` and `exact`, but the large engines need more memory,
`cpu` needs PyTorch, and `cuda` a GPU. `formats` are the artefact formats that they have enabled; the standard ones need
no listing. `upload_url` is the operators' upload service, which accepts winning models and released test sets.
`tokens` gives the addresses of the ERC-20 tokens that users can name by symbol, as in "5000 USDC".
`relayers` are the URLs of services through which entrants take part in competitions without paying gas or a bond.
`bases` are the base models that every operator holds, as `PinnedBase.name` writes them. `max_tflop` is the most work
that scoring one adapter on such a base may take.
`private` marks a network with its own chain and play money, whose servers may have private addresses and no TLS.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from ipaddress import ip_network
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from yarl import URL

from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.chain.deployments.deployment import (
    DeploymentRecord,
    load_record,
    parse_document,
    to_document,
    validate_names,
)
from zarathustra.chain.port import Deployment
from zarathustra.core.config_files import parse_json
from zarathustra.core.formatting.amounts import is_token_symbol
from zarathustra.core.ssrf import PRIVATE_NETWORKS, IpNetwork
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.core.unknown_keys import find_intended_key, find_unknown_entries, restore_unknown_entries
from zarathustra.formats.architecture import CPU, ENGINES, EXACT, FLOAT32
from zarathustra.formats.pinned_base import is_pinned_name
from zarathustra.formats.versions import STANDARD_FORMATS
from zarathustra.store.endpoints import is_loopback

IPFS_NAMES: Final = ("ipfs_api_url", "ipfs_gateway_urls")  # without Gateways, at least one is required
DEVELOPMENT_CHAINS: Final = frozenset({31_337, 1_337})  # the default ids of anvil and `geth --dev`
DEFAULT_ENGINES: Final = (CPU,)  # for a file that lists none, as 0.1.0 wrote it
PROCESSOR_ENGINES: Final = (FLOAT32, EXACT)  # every operator runs these, and a new network lists no others
TFLOP: Final = 10**12
DEFAULT_MAX_TFLOP: Final = 48  # as for the engine `float32-large`
_API_KEY: Final = re.compile(r"[\w-]{20,}")  # providers' keys have 21 to 64 characters
_KEY_IN_HOST: Final = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True)
class Network:
    """A network's RPC nodes, IPFS nodes and contracts. `ipfs_api_url` is empty if the user has no IPFS node."""

    rpc_urls: tuple[str, ...]
    ipfs_api_url: str
    deployment: Deployment
    ipfs_gateway_urls: tuple[str, ...] = ()
    engines: tuple[str, ...] = DEFAULT_ENGINES
    formats: tuple[str, ...] = ()
    upload_url: str = ""
    tokens: Mapping[str, Address] = field(default_factory=dict, hash=False)
    relayers: tuple[str, ...] = ()
    is_private: bool = False
    bases: tuple[str, ...] = ()
    max_tflop: int = DEFAULT_MAX_TFLOP

    @property
    def max_work(self) -> int:
        """The budget for scoring one adapter on a base model, in floating-point operations."""
        return self.max_tflop * TFLOP

    @property
    def required_formats(self) -> tuple[str, ...]:
        """The artefact formats that every operator must enable in its FORMATS setting."""
        return tuple(name for name in self.formats if name not in (*STANDARD_FORMATS, *ENGINES))

    @property
    def is_local(self) -> bool:
        """Whether all RPC and IPFS endpoints are on this machine, as on a development network."""
        if not (self.ipfs_api_url or self.ipfs_gateway_urls or self.deployment.chain_id in DEVELOPMENT_CHAINS):
            return False  # many users of public chains run their own RPC node
        urls = filter(None, (*self.rpc_urls, self.ipfs_api_url, *self.ipfs_gateway_urls))
        return all(is_loopback(urlsplit(url).hostname or "") for url in urls)

    @property
    def allows_local_gateways(self) -> bool:
        """Whether gateways may use plain HTTP and loopback addresses. On a public chain, any operator picks a URL."""
        return self.is_local and self.deployment.chain_id in DEVELOPMENT_CHAINS

    @property
    def private_ranges(self) -> tuple[IpNetwork, ...]:
        """The ranges in which gateways and relayers may be, besides public addresses.

        They include loopback, to which a server resolves its own name.
        """
        return (*PRIVATE_NETWORKS, ip_network("127.0.0.0/8")) if self.is_private else ()


@dataclass(frozen=True)
class NetworkFile:
    """The full content of a network file. Most programs need only `network`.

    `added` preserves unknown JSON keys, which a newer version of this package may have written.
    """

    rpc_urls: tuple[str, ...]
    ipfs_api_url: str
    record: DeploymentRecord
    ipfs_gateway_urls: tuple[str, ...] = ()
    engines: tuple[str, ...] = DEFAULT_ENGINES
    added: Mapping[str, Any] = field(default_factory=dict)
    formats: tuple[str, ...] = ()
    upload_url: str = ""
    tokens: Mapping[str, Address] = field(default_factory=dict)
    relayers: tuple[str, ...] = ()
    is_private: bool = False
    bases: tuple[str, ...] = ()
    max_tflop: int = DEFAULT_MAX_TFLOP

    @property
    def network(self) -> Network:
        return Network(
            rpc_urls=self.rpc_urls,
            ipfs_api_url=self.ipfs_api_url,
            deployment=self.record.deployment,
            ipfs_gateway_urls=self.ipfs_gateway_urls,
            engines=self.engines,
            formats=self.formats,
            upload_url=self.upload_url,
            tokens=self.tokens,
            relayers=self.relayers,
            is_private=self.is_private,
            bases=self.bases,
            max_tflop=self.max_tflop,
        )


def parse_network_file(text: str, folder: Path | None) -> NetworkFile:
    """Parse a network file, resolving paths against `folder`. A downloaded file has no folder.

    Raises ValueError if it is malformed, and Invalid if the deployment file that it refers to cannot be loaded.
    """
    document = parse_json(text)
    optional = (*IPFS_NAMES, "engines", "formats", "upload_url", "tokens", "relayers", "private", "bases", "max_tflop")
    validate_names("network file", document, ("rpc_urls", "deployment"), optional=optional)
    has_own, has_gateways = (name in document for name in IPFS_NAMES)
    file = NetworkFile(
        rpc_urls=_parse_urls("rpc_urls", document["rpc_urls"]),
        ipfs_api_url=_parse_url("ipfs_api_url", document["ipfs_api_url"]) if has_own else "",
        record=_parse_deployment(document["deployment"], folder),
        ipfs_gateway_urls=_parse_urls("ipfs_gateway_urls", document["ipfs_gateway_urls"]) if has_gateways else (),
        engines=_parse_engines(document.get("engines", list(DEFAULT_ENGINES))),
        formats=_parse_formats(document.get("formats", [])),
        upload_url=_parse_url("upload_url", document["upload_url"]) if "upload_url" in document else "",
        tokens=_parse_tokens(document.get("tokens", {})),
        relayers=_parse_urls("relayers", document["relayers"]) if document.get("relayers", []) != [] else (),
        is_private=document.get("private") is True,
        bases=_parse_bases(document.get("bases", [])),
        max_tflop=_parse_max_tflop(document.get("max_tflop", DEFAULT_MAX_TFLOP)),
    )
    if not has_own and not has_gateways and file.record.gateways is None:
        raise ValueError(f"network file lacks {' or '.join(IPFS_NAMES)}, and its deployment has no Gateways")
    return replace(file, added=find_unknown_entries(document, _to_document(file)))


def dump_network(file: NetworkFile) -> str:
    """Format a network file as a JSON document."""
    return json.dumps(restore_unknown_entries(_to_document(file), file.added), indent=2) + "\n"


def may_hold_secret(url: str) -> bool:
    """Whether an RPC URL has a login, a query, or a path or host name that looks like an API key."""
    parsed = URL(url)
    has_key = _API_KEY.search(parsed.path) or _KEY_IN_HOST.search(parsed.host or "")
    return bool(parsed.user or parsed.password or parsed.query_string or has_key)


def _to_document(file: NetworkFile) -> dict[str, Any]:
    ipfs = {"ipfs_api_url": file.ipfs_api_url, "ipfs_gateway_urls": list(file.ipfs_gateway_urls)}
    tokens = {symbol: format_address(address) for symbol, address in file.tokens.items()}
    optional = {"formats": list(file.formats), "upload_url": file.upload_url, "tokens": tokens}
    optional["relayers"] = list(file.relayers)
    optional["bases"] = list(file.bases)
    return {
        "rpc_urls": list(file.rpc_urls),
        **{name: value for name, value in ipfs.items() if value},
        "engines": list(file.engines),
        **{name: value for name, value in optional.items() if value},
        **({"max_tflop": file.max_tflop} if file.bases or file.max_tflop != DEFAULT_MAX_TFLOP else {}),
        **({"private": True} if file.is_private else {}),
        "deployment": to_document(file.record),
    }


def _parse_deployment(value: Any, folder: Path | None) -> DeploymentRecord:
    """Parse the `deployment` field, which is an inline document or a path relative to the network file."""
    if not isinstance(value, str):
        return parse_document(value)
    if folder is None:
        raise ValueError("a published network file must contain its deployment, not a path")
    return load_record(folder / value)


def _parse_engines(value: Any) -> tuple[str, ...]:
    """Parse a network file's list of scoring engines, and reject likely typos.

    Other unknown names are kept, because a newer version of this package may support them.
    """
    if not isinstance(value, list) or not value or not all(isinstance(name, str) and name for name in value):
        raise ValueError(f"engines is not a list of names, such as {' and '.join(PROCESSOR_ENGINES)}")
    absent = set(ENGINES).difference(value)
    for name in set(value).difference(ENGINES):
        if meant := find_intended_key(name.lower(), absent):
            raise ValueError(f"engines has {name!r}: write {meant!r}")
    return tuple(value)


def _parse_formats(value: Any) -> tuple[str, ...]:
    """Parse a network file's list of enabled file formats. Unknown names are kept, as newer versions may use them."""
    if not isinstance(value, list) or not all(isinstance(name, str) and name for name in value):
        raise ValueError('formats is not a list of names, such as ["evaluator/2"]')
    return tuple(value)


def _parse_bases(value: Any) -> tuple[str, ...]:
    if not isinstance(value, list) or not all(isinstance(name, str) and is_pinned_name(name) for name in value):
        raise ValueError("bases is not a list of names with their commits, as `zarathustra base add` prints them")
    return tuple(value)


def _parse_max_tflop(value: Any) -> int:
    if type(value) is not int or value < 1:
        raise ValueError(f"max_tflop is not a positive whole number, such as {DEFAULT_MAX_TFLOP}")
    return value


def _parse_tokens(value: Any) -> dict[str, Address]:
    """Parse a network file's token symbols and their addresses."""
    if not isinstance(value, dict) or not all(map(is_token_symbol, value)):
        raise ValueError('tokens does not map ERC-20 symbols to addresses, as in {"USDC": "0x…"}')
    tokens = {symbol: parse_address(address) for symbol, address in value.items()}
    symbols, addresses = {symbol.upper() for symbol in tokens}, {*tokens.values()} - {ZERO_ADDRESS}
    if not len(symbols) == len(addresses) == len(tokens):
        raise ValueError("tokens has a symbol or an address twice, or the zero address")
    return tokens


def _parse_urls(name: str, value: Any) -> tuple[str, ...]:
    if not isinstance(value, list) or not value:
        raise ValueError(f"{name} is not a list of addresses")
    return tuple(_parse_url(name, url) for url in value)


def _parse_url(name: str, value: Any) -> str:
    if not isinstance(value, str) or not value:
        raise ValueError(f"{name} is not an address")
    return value
