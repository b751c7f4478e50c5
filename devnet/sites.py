"""The sites of a local network. A site is a Kafka broker, a content store and a gateway, with the operators on them."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from devnet.bootstrap import assign_to_sites
from devnet.keys import OperatorKeys
from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from devnet.running.processes import ProcessSpec, Supervisor, python_service

# Kafka fences a broker whose heartbeat is late. With short sessions on a busy machine, it never manages to rejoin.
PATIENT_BROKER: Final = "broker.session.timeout.ms=18000\n"


class SitePorts(NamedTuple):
    """The ports of a site. 0 stands for a free one."""

    broker: int = 0
    controller: int = 0
    store: int = 0
    gateway: int = 0


@dataclass(frozen=True)
class Site:
    """One site. `gateway_url` is its gateway's public port, which its operators publish on chain."""

    number: int
    operators: Sequence[OperatorKeys]
    broker: KafkaBroker
    store_url: str
    gateway_url: str

    @property
    def ports(self) -> SitePorts:
        store, gateway = (urlsplit(url).port or 0 for url in (self.store_url, self.gateway_url))
        return SitePorts(self.broker.port, self.broker.controller_port, store, gateway)

    @property
    def gateway_name(self) -> str:
        """The name of the gateway's process and log."""
        return f"gateway-{self.number}"


def create_sites(
    supervisor: Supervisor,
    directory: Path,
    operators: Sequence[OperatorKeys],
    site_count: int,
    *,
    ports: Sequence[SitePorts] = (),
) -> list[Site]:
    """Start each site's store, and choose the ports of its broker and gateway, which the caller starts."""
    sites = []
    for number, own in enumerate(assign_to_sites(operators, site_count), start=1):
        suffix = f"-{number}" if site_count > 1 else ""
        chosen = ports[number - 1] if ports else SitePorts()
        broker = KafkaBroker(
            directory / f"kafka{suffix}",
            port=chosen.broker,
            controller_port=chosen.controller,
            extra_properties=PATIENT_BROKER,
        )
        store_url = start_store(supervisor, directory, f"store{suffix}", port=chosen.store)
        sites.append(Site(number, own, broker, store_url, choose_url(chosen.gateway)))
    return sites


def start_store(supervisor: Supervisor, directory: Path, name: str = "store", *, port: int = 0) -> str:
    """Start a content store and return its address."""
    url = choose_url(port)
    settings = {"DATA_DIR": str(directory / name), "HTTP_LISTEN": url.removeprefix("http://")}
    supervisor.start(ProcessSpec(name, python_service("services.store"), settings, f"{url}/readyz"))
    return url


def choose_url(port: int = 0) -> str:
    """Return the URL of a port on loopback, by default a free one."""
    return f"http://127.0.0.1:{port or find_free_port()}"
