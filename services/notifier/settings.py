"""The notifier's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.types import Address
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.denylist import DenylistSettings
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(BusSettings, DenylistSettings):
    deployment_file: Path = setting("chain id and contract addresses, JSON")
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret | None = setting(
        "RPC nodes, comma-separated; without them, amounts of an ERC-20 token are in its smallest unit", default=None
    )
    ipfs_api_url: str | None = setting(
        "the site's store; without it, messages quote no announcements, and all classes get release reminders",
        default=None,
    )
    group: str = setting("consumer group; independent notifiers need different ones", default="notifier")
    # Receivers put tokens into URLs, and settings are logged.
    webhook_url: Secret | None = setting(
        "URL of the webhook receiver; without one, events are only logged", default=None
    )
    webhook_secret: Secret | None = setting("shared secret `whsec_…`; needed with `WEBHOOK_URL`", default=None)
    trusted_operators: tuple[Address, ...] = setting(
        "operators whose `TaskStalled` messages are forwarded; others are only logged", default=()
    )
    rules_file: Path | None = setting("TOML file of notification rules; see the service's README", default=None)
    outbox_file: Path = setting("SQLite file of pending and sent messages", default=Path("notifier.sqlite"))
    portal_url: str = setting("URL of the website, for the links in messages", default="")
    allow_private_receivers: bool = setting(
        "whether webhooks and messages may go to addresses that are not public", default=False
    )
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9104")
    log_level: str = setting("minimum log level", default="INFO")
    retry_delay_ms: int = setting("delay before the first retry of a failed record", default=1_000)

    def list_contradictions(self) -> list[str]:
        """Return an error message if WEBHOOK_URL is set without WEBHOOK_SECRET."""
        has_half = self.webhook_url is not None and self.webhook_secret is None
        return ["WEBHOOK_URL needs WEBHOOK_SECRET"] if has_half else []
