"""The private chain's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.types import Address
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class Settings:
    data_dir: Path = setting("folder of the chain; losing it loses the whole network")
    chain_id: int = setting("the chain's id, which cannot change after the first start")
    funded_accounts: tuple[Address, ...] = setting(
        "accounts that a new chain gives all of its play money to; ignored after the first start", default=()
    )
    block_seconds: int = setting("interval between blocks", default=4)
    max_outage_days: int = setting(
        "a longer gap after the latest block is taken for a wrong clock, and stops the chain", default=30
    )
    geth: str = setting("name or path of the geth program", default="geth")
    http_listen: str = setting("address for JSON-RPC, health and `/metrics`", default="127.0.0.1:8545")
    client_address_header: str = setting(
        "header in which your reverse proxy passes a visitor's IP address; other requests have no rate limit",
        default="X-Forwarded-For",
    )
    calls_per_minute: int = setting(
        "maximum calls per visitor's address and minute; a class shares one", default=30_000
    )
    log_level: str = setting("minimum log level", default="INFO")

    def list_contradictions(self) -> list[str]:
        """Return an error message for a block interval that the contracts' periods do not allow."""
        return [] if 1 <= self.block_seconds <= 12 else ["BLOCK_SECONDS must be 1 to 12"]
