"""The gateway's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from services.gateway.files.settings import FileSettings
from services.gateway.records.settings import RecordSettings
from zarathustra.core.types import Address
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(FileSettings, RecordSettings):
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret = setting("RPC nodes, comma-separated, in failover order")
    deployment_file: Path = setting("chain id, contract addresses and first block, JSON")
    owners: tuple[Address, ...] = setting("accounts whose projects are served; by default all", default=())
    http_listen: str = setting(
        "private address for health, `/metrics` and the operator's services; without `OPERATORS`, also for uploads",
        default="127.0.0.1:9108",
    )
    public_listen: str = setting("address for peers and users, if `OPERATORS` is set", default="127.0.0.1:9110")
    requests_per_minute: int = setting("maximum requests to `/v1/projects` per IP address and minute", default=30)
    address_bytes: int = setting("maximum uploaded bytes per IP address and hour", default=1 << 30)
    project_bytes: int = setting("maximum stored bytes per project and hour", default=4 << 30)
    client_address_header: str | None = setting(
        "header in which your reverse proxy passes the client's IP address", default=None
    )
    log_level: str = setting("minimum log level", default="INFO")
