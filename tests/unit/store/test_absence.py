"""Tests of when an operator without a gateway calls a file absent."""

import asyncio
from random import Random

import pytest

from tests.kit.simulated_time import simulate
from tests.kit.store.fake_ipfs import MISSING, FakeIpfs, Link, build_fetcher
from zarathustra.store.endpoints import EndpointKind
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.http_client import Response

FILE = Random(1).randbytes(1 << 20)
NODE, GATEWAY = EndpointKind.RPC, EndpointKind.GATEWAY
PLAIN_DENIALS = [Response(status, b"not found") for status in (404, 410, 502, 504)]


def is_absent(*endpoints: FakeIpfs, downloads: int = 1) -> bool:
    async def fetch() -> bool:
        fetcher = build_fetcher(*endpoints)
        fetches = (fetcher.fetch(compute_cid(FILE), max_bytes=len(FILE)) for _ in range(downloads))
        return any(error.details["is_absent"] for error in await asyncio.gather(*fetches, return_exceptions=True))

    return simulate(fetch())


@pytest.mark.parametrize(
    ("kind", "miss"), [(NODE, MISSING), (NODE, None), (GATEWAY, None), *((GATEWAY, one) for one in PLAIN_DENIALS)]
)
def test_file_is_absent_if_working_endpoints_deny_it_or_search_in_vain(
    kind: EndpointKind, miss: Response | None
) -> None:
    assert is_absent(FakeIpfs(), FakeIpfs(kind=kind, miss=miss))


@pytest.mark.parametrize("kind", EndpointKind)
@pytest.mark.parametrize("outage", [None, *PLAIN_DENIALS])
def test_endpoint_that_goes_down_after_a_block_prevents_absence(kind: EndpointKind, outage: Response | None) -> None:
    assert not is_absent(FakeIpfs(), FakeIpfs(FILE, kind, outages={1: 1e6}, outage=outage))


@pytest.mark.parametrize("kind", EndpointKind)
@pytest.mark.parametrize("status", [404, 429, 500, 502, 503, 504])
def test_error_page_of_a_working_endpoints_proxy_prevents_absence(kind: EndpointKind, status: int) -> None:
    assert not is_absent(FakeIpfs(kind=kind, miss=Response(status, b"<html>not found</html>")))


def test_dripped_file_is_absent_unless_the_delay_has_another_cause() -> None:
    assert is_absent(FakeIpfs(FILE, link=Link(50_000)))
    assert not is_absent(FakeIpfs(miss=Response(429, b"")), FakeIpfs(FILE, link=Link(50_000)))
    assert not is_absent(FakeIpfs(FILE, link=Link(450_000)), downloads=9)
