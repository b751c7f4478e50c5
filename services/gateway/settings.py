"""The upload service's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from services.gateway.records.settings import RecordSettings
from zarathustra.core.types import Address
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(RecordSettings):
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret = setting("RPC nodes, comma-separated, in failover order")
    deployment_file: Path = setting("chain id, contract addresses and first block, JSON")
    ipfs_api_url: str = setting("the IPFS node or content store that stores the uploads, `http://host:port`")
    owners: tuple[Address, ...] = setting("owners whose projects are served; by default all", default=())
    http_listen: str = setting("address for contributors, health and `/metrics`", default="127.0.0.1:9108")
    requests_per_minute: int = setting("maximum requests per IP address and minute", default=30)
    address_bytes: int = setting("maximum uploaded bytes per IP address and hour", default=1 << 30)
    project_bytes: int = setting("maximum stored bytes per project and hour", default=4 << 30)
    client_address_header: str | None = setting(
        "header in which your reverse proxy passes the client's IP address", default=None
    )
    log_level: str = setting("minimum log level", default="INFO")
