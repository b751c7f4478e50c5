"""The portal's settings, from the environment."""

from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.formatting.amounts import is_token_symbol
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.formats.engines import CPU, EXACT, FLOAT32
from zarathustra.formats.pinned_base import list_setting_problems
from zarathustra.gateways.settings import InternalGatewaySettings
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.denylist import DenylistSettings
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(InternalGatewaySettings, DenylistSettings, BusSettings):
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret | None = setting("RPC nodes, comma-separated, to check the database against", default=None)
    deployment_file: Path = setting("chain id and contract addresses, JSON")
    ipfs_api_url: str = setting("IPFS node or content store that has projects' files, `http://host:port`")
    ipfs_gateway_urls: tuple[str, ...] = setting("trustless gateways to try after it", default=())
    # The address may hold a password, and settings are logged.
    database_url: Secret | None = setting(
        "`sqlite:///file` or `postgresql://user:password@host/name`; default: portal.sqlite", default=None
    )
    http_listen: str = setting("address of pages, API, health and `/metrics`", default="127.0.0.1:9107")
    public_url: str | None = setting(
        "public URL of the website, `https://…`; default: the hostname of each request", default=None
    )
    network_file: Path | None = setting(
        "network file to publish unchanged, so it must contain no secret; it replaces the `PUBLIC_…` settings for RPC "
        "URLs, gateways, uploads, relayers, formats and tokens",
        default=None,
    )
    public_rpc_urls: tuple[str, ...] = setting(
        "RPC URLs that are published to visitors, so they must contain no secret", default=()
    )
    public_gateway_urls: tuple[str, ...] = setting("trustless IPFS gateways that visitors may use", default=())
    public_upload_url: str | None = setting(
        "the network's upload service, as `upload_url` in the network file; browsers prefer gateways", default=None
    )
    public_relayer_urls: tuple[str, ...] = setting(
        "relayers for the network file and for wallet users; the website shows their leaderboards and names", default=()
    )
    relayer_urls: tuple[str, ...] = setting(
        "internal URLs of the same relayers, or of the first ones in `NETWORK_FILE`; default: the public ones",
        default=(),
    )
    # The default has `cpu`, because operators who join a network without it could not score its projects on `cpu`.
    public_engines: tuple[str, ...] = setting(
        "engines that operators run, for the network file; leave out `cpu` only if no project uses it",
        default=(FLOAT32, EXACT, CPU),
    )
    public_formats: tuple[str, ...] = setting("newly enabled formats, for the network file", default=())
    public_bases: tuple[str, ...] = setting("base models that all operators hold, for the network file", default=())
    public_max_tflop: int = setting(
        "most work to score an adapter on one of them, for the network file", default=DEFAULT_MAX_TFLOP
    )
    public_tokens: tuple[str, ...] = setting(
        "ERC-20 tokens for the network file, such as `USDC=0x…`; no other token is shown with their symbols", default=()
    )
    public_explorer_url: str | None = setting(
        "block explorer that pages link to, such as `https://sepolia.etherscan.io`", default=None
    )
    public_software_url: str | None = setting(
        "web address of the Git repository with the software, which pages link to", default=None
    )
    private_network: bool = setting(
        "tell visitors that this network is private and has play money; `NETWORK_FILE` replaces it", default=False
    )
    peer_networks: tuple[str, ...] = setting(
        "private address ranges (CIDR) in which the status page may check gateways; also allows plain HTTP", default=()
    )
    requests_per_minute: int = setting("rate limit for each client IP address", default=600)
    client_address_header: str | None = setting(
        "header in which your proxy passes the client's IP address", default=None
    )
    log_level: str = setting("lowest level that is logged", default="INFO")

    @property
    def tokens(self) -> dict[str, Address]:
        """The addresses of `public_tokens`, by symbol. Raises ValueError if an address is malformed."""
        pairs = (text.partition("=") for text in self.public_tokens)
        return {symbol.strip(): parse_address(address.strip()) for symbol, _, address in pairs}

    def list_contradictions(self) -> list[str]:
        """Return an error message if a token, range or base is malformed, or the two lists of relayers do not match."""
        try:
            for text in self.peer_networks:
                ip_network(text)
        except ValueError as error:
            return [f"PEER_NETWORKS needs ranges such as 10.0.0.0/8: {error}"]
        if problems := list_setting_problems("PUBLIC_BASES", self.public_bases):
            return problems
        if self.relayer_urls and not self.network_file and len(self.relayer_urls) != len(self.public_relayer_urls):
            return ["RELAYER_URLS must have one URL for each of PUBLIC_RELAYER_URLS"]
        with suppress(ValueError):
            tokens = self.tokens
            counts = {len({symbol.upper() for symbol in tokens}), len({*tokens.values()} - {ZERO_ADDRESS})}
            if all(map(is_token_symbol, tokens)) and counts == {len(self.public_tokens)}:
                return []
        return ["PUBLIC_TOKENS must list different ERC-20 tokens as SYMBOL=ADDRESS"]
