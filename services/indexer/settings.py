"""The indexer's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(BusSettings):
    # A secret, because provider URLs contain API keys and settings are logged.
    eth_rpc_urls: Secret = setting("Ethereum RPC endpoints, comma-separated; if one fails, the next is tried")
    deployment_file: Path = setting("JSON file with the chain id, contract addresses and deployment block")
    confirmations: int = setting("blocks to wait for before publishing a block's events; 0 on a devnet", default=2)
    poll_interval_ms: int = setting("interval between polls for new blocks", default=2_000)
    rpc_timeout_ms: int = setting("timeout of one request to one RPC endpoint", default=10_000)
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9100")
    log_level: str = setting("minimum log level", default="INFO")
