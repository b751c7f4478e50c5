"""The relayer's settings, from the environment."""

from dataclasses import dataclass
from ipaddress import ip_network
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import parse_amount
from zarathustra.core.types import Address
from zarathustra.gateways.settings import InternalGatewaySettings
from zarathustra.runtime.denylist import DenylistSettings
from zarathustra.runtime.settings import Secret, setting


@dataclass(frozen=True, kw_only=True)
class Settings(InternalGatewaySettings, DenylistSettings):
    # Providers put API keys into URLs, and settings are logged.
    eth_rpc_urls: Secret = setting("RPC nodes, comma-separated, in failover order")
    deployment_file: Path = setting("chain id, contract addresses and first block, JSON")
    relayer_key_file: Path = setting("web3 v3 keystore of the key that pays gas and bonds; nothing else may use it")
    relayer_key_password: Secret = setting("password of that keystore")
    data_dir: Path = setting("folder of the database, which holds unrevealed models; losing it can lose bonds")
    evaluator_address: str = setting("the relayer's own evaluator service, `unix:/path` or `tcp:host:port`")
    ipfs_api_url: str | None = setting("an IPFS node to read from before the operators' gateways", default=None)
    upload_url: str | None = setting("an upload service that gets claimed models besides the gateways", default=None)
    peer_networks: tuple[str, ...] = setting(
        "private CIDR ranges in which gateways and `UPLOAD_URL` may be; also allows `http://`", default=()
    )

    max_bonds: tuple[str, ...] = setting(
        "the tokens that are served, each with the most that may be at risk or lost in 30 days: `ETH=1,0x…=5000`; "
        "`USDC` is Circle's on mainnet and Sepolia",
        default=("ETH=1",),
    )
    min_prizes: tuple[str, ...] = setting("the smallest prize that is served: `ETH=0.05,0x…=100`", default=())
    owners: tuple[Address, ...] = setting("accounts whose competitions are served; by default all", default=())
    service_fee: str = setting("what a quote asks for a competition, besides gas and storage", default="0.01 ETH")
    storage_fee: str = setting("what a quote asks for each GiB that it reserves", default="0.001 ETH")
    daily_gas_budget: str = setting(
        "spending on gas in 24 hours at which unpaid competitions get no new promises", default="0.5 ETH"
    )
    max_gas_price: str = setting(
        "fee cap (twice the base fee, plus the tip) above which no registration is taken", default="250 gwei"
    )
    entries_per_account: int = setting(
        "maximum registrations a day, and unencrypted models, per account and competition", default=50
    )
    entries_per_client: int = setting(
        "maximum registrations, predictions, models and names, each, per IP address and day", default=300
    )
    entries_per_competition: int = setting(
        "maximum accounts with registrations, models or predictions, each, per competition", default=5_000
    )
    predictions_per_day: int = setting("maximum leaderboard uploads per account, competition and day", default=10)
    max_stored_bytes: int = setting(
        "maximum size of all stored models and predictions, as far as the disk allows", default=128 << 30
    )
    max_scoring_seconds: float = setting(
        "models that take longer than this, and than their price, get no bond: operators might not finish them",
        default=300.0,
    )
    scoring_hours: float = setting(
        "evaluator time that all running competitions can book; half of the claim period suits one core", default=36.0
    )
    batch_seconds: float = setting("how long a registration waits for others to share its transaction", default=5.0)
    deadline_margin_seconds: int = setting("how long before a deadline free registration ends", default=60)

    public_url: str | None = setting("this service's public URL, for the links in e-mails", default=None)
    mail_url: Secret | None = setting("Apprise URL of a mail server, `mailtos://…`; needs `PUBLIC_URL`", default=None)
    webhook_networks: tuple[str, ...] = setting(
        "private CIDR ranges that entrants' webhooks may reach; for test networks only", default=()
    )

    http_listen: str = setting("address for entrants, health and `/metrics`", default="127.0.0.1:9111")
    requests_per_minute: int = setting("maximum requests per IP address and minute; a class shares one", default=3_000)
    client_address_header: str | None = setting(
        "header in which your reverse proxy passes the client's IP address", default=None
    )
    poll_seconds: float = setting("interval between polls for the chain head while there is work", default=2.0)
    log_level: str = setting("minimum log level", default="INFO")

    def list_contradictions(self) -> list[str]:
        """Return an error message for each malformed amount or range, and for MAIL_URL without PUBLIC_URL."""
        problems = ["MAIL_URL needs PUBLIC_URL"] if self.mail_url and not self.public_url else []
        if self.scoring_hours < 1:
            problems.append("SCORING_HOURS must be at least 1")
        for name in ("service_fee", "storage_fee", "daily_gas_budget", "max_gas_price"):
            try:
                parse_amount(getattr(self, name))
            except Invalid as error:
                problems.append(f"{name.upper()}: {error.message}")
        for network in (*self.peer_networks, *self.webhook_networks):
            try:
                ip_network(network)
            except ValueError:
                problems.append(f"{network} is not a CIDR range")
        return problems
