"""Reads a running service's metrics, so that `operator doctor` reports what the dashboards show."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from zarathustra.system.http_client import HttpClient, HttpError, Timeouts

MAX_BYTES: Final = 8 << 20
TIMEOUT_SECONDS: Final = 10.0
MAX_POLL_AGE_SECONDS: Final = 60  # as in the alert GatewayUnreachable
QUORUM_RATIO: Final = 0.66  # as in the alert QuorumUnreachable
CHECK_PUBLISHED_URL: Final = (
    "check the URL that you published with `zarathustra operator set-gateway`, and its DNS record, proxy and firewall"
)


@dataclass(frozen=True)
class ServiceMetrics:
    """One scrape of a service. It has no samples if the service did not respond."""

    samples: Sequence[Sample] = ()

    def list_problems(self) -> list[str]:
        """Return the reasons why the service does not work, each with a reason code or a fix."""
        if not self._select("ready"):
            return ["does not respond: start it, or correct its address"]
        if not self._sum("ready"):
            causes = [one.labels for one in self._select("waiting_for")]
            return [f"waits for {one['dependency']} ({one['reason']})" for one in causes] or ["is not ready"]
        if markets := [one.labels["market"] for one in self._select("unknown_market")]:
            return [f"has a deployment file that lacks market {', '.join(markets)} (unknown_market)"]
        if self._sum("gas_above_cap"):
            return ["sends nothing, because gas costs more than its cap, MAX_GAS_GWEI (gas_price)"]
        if self._sum("post_rejected"):
            return ["cannot post a certificate (rpc_error): check its log, its balance and MAX_GAS_GWEI"]
        age = self._sum("inbound_poll_age_seconds")
        if age > MAX_POLL_AGE_SECONDS and self._sum("peer_up") and self._sum("published"):
            return [f"has not been reached by any peer for {age:.0f} s: {CHECK_PUBLISHED_URL}"]
        return []

    @property
    def peers(self) -> dict[str, bool]:
        """Whether a gateway's last poll of each peer succeeded, by the peer's URL. Other services have no peers."""
        return {sample.labels["url"]: bool(sample.value) for sample in self._select("peer_up")}

    @property
    def reaches_quorum(self) -> bool:
        """Whether the stake that remains without a gateway's failing peers is enough for a certificate."""
        return self._sum("connected_stake_ratio") > QUORUM_RATIO

    def _select(self, name: str) -> list[Sample]:
        return [one for one in self.samples if one.name.startswith("zarathustra_") and one.name.endswith(f"_{name}")]

    def _sum(self, name: str) -> float:
        return sum(one.value for one in self._select(name))


async def fetch_metrics(url: str) -> ServiceMetrics:
    """Scrape the service whose private port is at `url`."""
    try:
        async with HttpClient(Timeouts(total=TIMEOUT_SECONDS), guard=None) as http:
            response = await http.request("GET", f"{url.rstrip('/')}/metrics", max_bytes=MAX_BYTES)
        families = text_string_to_metric_families(response.body.decode())
        return ServiceMetrics([sample for family in families for sample in family.samples])
    except (HttpError, ValueError):
        return ServiceMetrics()
