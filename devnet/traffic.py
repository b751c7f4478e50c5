"""Shows that the demo's sites worked together only through their gateways."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import aiohttp
from prometheus_client.parser import text_string_to_metric_families

from devnet.network import Devnet
from devnet.sites import Site
from zarathustra.core.events import TaskSubmitted

RECORDS: Final = "zarathustra_gateway_records_total"
PULLS: Final = "zarathustra_gateway_file_pulls_total"


@dataclass(frozen=True)
class Traffic:
    """The numbers of proposals and votes, and of files, that one site's gateway took from its peers."""

    site: int
    operators: Sequence[int]
    records: int
    files: int


async def fetch_traffic(devnet: Devnet, site: Site) -> Traffic:
    """Read a site's traffic from its gateway's metrics."""
    async with (
        aiohttp.ClientSession(raise_for_status=True) as session,
        session.get(f"{devnet.find_url(site.gateway_name)}/metrics") as response,
    ):
        samples = [one for family in text_string_to_metric_families(await response.text()) for one in family.samples]

    def count(name: str, **labels: str) -> int:
        return int(sum(one.value for one in samples if one.name == name and labels.items() <= one.labels.items()))

    records, files = count(RECORDS, source="peer", result="accepted"), count(PULLS, result="stored")
    return Traffic(site.number, [keys.number for keys in site.operators], records, files)


def count_signing_sites(sites: Sequence[Site], certificate: TaskSubmitted) -> int:
    """Return how many sites have a vote in a certificate. The operators registered in the order of their numbers."""
    return sum(any(certificate.bitmap >> (keys.number - 1) & 1 for keys in site.operators) for site in sites)
