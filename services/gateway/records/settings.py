"""The gateway's settings for its peers and its Kafka broker."""

from dataclasses import dataclass
from ipaddress import ip_network

from zarathustra.core.ssrf import IpNetwork
from zarathustra.core.types import Address
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class RecordSettings(BusSettings):
    """Settings for the exchange of records. Without a broker, the gateway handles only files."""

    kafka_bootstrap_servers: str = setting(
        "this site's Kafka brokers, comma-separated, each `host:port`; without them no records are exchanged",
        default="",
    )
    operators: tuple[Address, ...] = setting(
        "signing addresses of the operators that publish this gateway's URL; without them it only takes uploads",
        default=(),
    )
    mirror: bool = setting("without `OPERATORS`, still copy peers' files and records, for a website", default=False)
    peer_networks: tuple[str, ...] = setting(
        "private address ranges (CIDR) in which peers may be; also allows plain HTTP", default=()
    )
    poll_seconds: float = setting(
        "interval between polls for the chain head during work; on Ethereum, only while a block is late", default=2.0
    )

    def list_contradictions(self) -> list[str]:
        """Return an error message for a malformed address range."""
        try:
            self.parse_peer_networks()
        except ValueError as error:
            return [f"PEER_NETWORKS needs ranges such as 10.0.0.0/8: {error}"]
        return []

    def parse_peer_networks(self) -> list[IpNetwork]:
        return [ip_network(text) for text in self.peer_networks]
