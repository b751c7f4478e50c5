"""The portal's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(BusSettings):
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret | None = setting("RPC nodes, comma-separated, to check the database against", default=None)
    deployment_file: Path = setting("chain id and contract addresses, JSON")
    ipfs_api_url: str = setting("IPFS node or content store that has projects' files, `http://host:port`")
    ipfs_gateway_urls: tuple[str, ...] = setting("trustless gateways to try after it", default=())
    group: str = setting("unused: the database stores the Kafka offsets", default="portal")
    # The address may hold a password, and settings are logged.
    database_url: Secret | None = setting(
        "`sqlite:///file` or `postgresql://user:password@host/name`; default: portal.sqlite", default=None
    )
    http_listen: str = setting("address of pages, API, health and `/metrics`", default="127.0.0.1:9107")
    public_url: str | None = setting(
        "public URL of the portal, `https://…`; default: the host of each request", default=None
    )
    public_rpc_urls: tuple[str, ...] = setting(
        "RPC URLs that are published to visitors, so they must contain no secret", default=()
    )
    public_gateway_urls: tuple[str, ...] = setting("trustless IPFS gateways that visitors may use", default=())
    public_upload_url: str | None = setting(
        "the network's upload service, as `upload_url` in the network file; wallet users need it", default=None
    )
    public_formats: tuple[str, ...] = setting("formats that operators have enabled, for the network file", default=())
    public_explorer_url: str | None = setting(
        "block explorer that pages link to, such as `https://sepolia.etherscan.io`", default=None
    )
    requests_per_minute: int = setting("rate limit for each client IP address", default=600)
    client_address_header: str | None = setting(
        "header in which your proxy passes the client's IP address", default=None
    )
    log_level: str = setting("lowest level that is logged", default="INFO")
