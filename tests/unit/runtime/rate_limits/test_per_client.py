"""Tests for per-client rate limits: quotas, time windows, and which addresses count as one client."""

import asyncio
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.core.errors import Invalid
from zarathustra.runtime.rate_limits.per_client import MAX_NAMES, ConcurrencyLimiter, RateLimiter, name_client

WINDOW_S = 60.0


def test_client_over_its_rate_limit_is_rejected_until_the_window_ends() -> None:
    async def play() -> None:
        shares = RateLimiter(2, window_seconds=WINDOW_S)
        shares.take("one", 2)
        shares.take("other")
        with pytest.raises(Invalid, match=r"^too_many_requests:"):
            shares.take("one")
        await asyncio.sleep(WINDOW_S)
        shares.take("one", 2)

    simulate(play())


async def test_request_over_the_remaining_quota_consumes_nothing() -> None:
    shares = RateLimiter(2)
    shares.take("one")
    with pytest.raises(Invalid):
        shares.take("one", 2)
    shares.take("one")


async def test_counts_reset_when_too_many_clients_are_tracked() -> None:
    shares = RateLimiter(1)
    shares.take("one")
    for number in range(MAX_NAMES - 2):
        shares.take(str(number))
    with pytest.raises(Invalid):
        shares.take("one")
    shares.take("the last")
    shares.take("one")


def test_concurrency_slots_are_per_client_and_freed_on_release() -> None:
    places = ConcurrencyLimiter(2)
    with places.hold("one"):
        with places.hold("one"), places.hold("other"), pytest.raises(Invalid, match=r"^too_many_requests:"):
            places.hold("one").__enter__()
        with places.hold("one"):
            pass


def test_ipv6_site_with_many_subnets_gets_the_slots_of_two_clients() -> None:
    places = ConcurrencyLimiter(2)
    with ExitStack() as stack:
        for number in range(4):
            stack.enter_context(places.hold(f"2001:0db8:0001:000{number}"))
        with pytest.raises(Invalid):
            stack.enter_context(places.hold("2001:0db8:0001:0005"))
        stack.enter_context(places.hold("2001:0db8:0002:0005"))


async def test_ipv6_site_with_many_subnets_gets_the_quota_of_two_clients() -> None:
    shares = RateLimiter(2)
    shares.take("2001:0db8:0001:0001", 2)
    shares.take("2001:0db8:0001:0002", 2)
    with pytest.raises(Invalid):
        shares.take("2001:0db8:0001:0003")
    shares.take("2001:0db8:0002:0003")


@dataclass
class Request:
    """Fake HTTP request with only the fields that identify the client."""

    remote: str | None
    headers: Mapping[str, str] = field(default_factory=dict)


@pytest.mark.parametrize(
    ("request_", "address_header", "name"),
    [
        (Request("192.0.2.1"), None, "192.0.2.1"),
        (Request("2001:db8:1:2:3:4:5:6"), None, "2001:0db8:0001:0002"),
        (Request("10.0.0.1", {"X-Forwarded-For": "6.6.6.6, 192.0.2.1"}), "X-Forwarded-For", "192.0.2.1"),
        (Request("10.0.0.1", {"X-Forwarded-For": "6.6.6.6"}), None, "10.0.0.1"),
        (Request("10.0.0.1", {"X-Forwarded-For": "192.0.2.1:51234"}), "X-Forwarded-For", "192.0.2.1"),
        (Request("10.0.0.1", {"X-Forwarded-For": "[2001:db8::1]:443"}), "X-Forwarded-For", "2001:0db8:0000:0000"),
        (Request("::ffff:192.0.2.1"), None, "192.0.2.1"),
        (Request("10.0.0.1"), "X-Forwarded-For", "unknown"),
        (Request(None), None, "unknown"),
    ],
)
def test_client_is_identified_by_an_address_it_cannot_spoof(
    request_: Request, address_header: str | None, name: str
) -> None:
    assert name_client(request_, address_header) == name  # type: ignore[arg-type]
