"""Per-IP rate and concurrency limits for public HTTP services."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from aiohttp import web

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import is_allowed_host

MINUTE: Final = 60.0
SITE_CHARACTERS: Final = len("2001:0db8:0000")  # a /48 prefix, which a single customer may own
MAX_NAMES: Final = 100_000  # bounds memory: the counts reset when more clients than this appear


class RateLimiter:
    """Fixed-window rate limiter that counts requests or bytes per client."""

    def __init__(self, limit: int, *, window_seconds: float = MINUTE) -> None:
        self._limit = limit
        self._window_seconds = window_seconds
        self._taken: Counter[str] = Counter()
        self._since = 0.0

    def take(self, name: str, amount: int = 1) -> None:
        """Charge `amount` to a client.

        Raises Invalid(TOO_MANY_REQUESTS), charging nothing, if that exceeds the limit.
        """
        self.validate(name, amount)
        self._taken.update(dict.fromkeys(list_limits(name, self._limit), amount))

    def validate(self, name: str, amount: int) -> None:
        """Raise Invalid(TOO_MANY_REQUESTS) if the client has less than `amount` left in this window."""
        now = asyncio.get_running_loop().time()
        if now - self._since >= self._window_seconds or len(self._taken) >= MAX_NAMES:
            self._taken.clear()
            self._since = now
        if any(self._taken[one] + amount > limit for one, limit in list_limits(name, self._limit).items()):
            raise Invalid(
                Reason.TOO_MANY_REQUESTS, "rate limit exceeded", limit=self._limit, window_seconds=self._window_seconds
            )


class ConcurrencyLimiter:
    """Limits the concurrent resources, such as open connections, per client. Idle clients take no memory."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._held: Counter[str] = Counter()

    @contextmanager
    def hold(self, name: str) -> Iterator[None]:
        """Hold one of a client's slots for the duration of the block.

        Raises Invalid(TOO_MANY_REQUESTS) if none is free.
        """
        limits = list_limits(name, self._limit)
        if any(self._held[one] >= limit for one, limit in limits.items()):
            raise Invalid(Reason.TOO_MANY_REQUESTS, "too many concurrent requests from this address", limit=self._limit)
        self._held += Counter(limits.keys())
        try:
            yield
        finally:
            self._held -= Counter(limits.keys())  # also removes clients whose count is zero


def list_limits(name: str, limit: int) -> dict[str, int]:
    """Return the rate-limit counters that a client's usage is charged to, each with its limit.

    An IPv6 client is identified by its /64 prefix, but one ISP customer can own a whole /48, which has 65,536 of those.
    Each /48 therefore has a shared counter too, with twice the limit of a single client.
    """
    return {name: limit, name_site(name): 2 * limit} if ":" in name else {name: limit}


def name_site(name: str) -> str:
    """Return the key of a client's site: the /48 prefix for IPv6, or the whole address for IPv4."""
    return name[:SITE_CHARACTERS] if ":" in name else name


def name_client(request: web.Request, address_header: str | None) -> str:
    """Return the rate-limit key of a request: the client's IPv4 address, or its IPv6 /64 prefix."""
    text = request.headers.get(address_header, "") if address_header else request.remote or ""
    try:
        # The proxy appends its entry; earlier ones can be forged.
        address = _parse_address(text.rpartition(",")[2].strip())
    except ValueError:
        return "unknown"
    return address.exploded[:19]  # an IPv4 address is shorter


def is_proxy(client: str) -> bool:
    """Return whether a proxy hides the client's address. All clients then share its limits, and any can use them up."""
    return not is_allowed_host(f"{client}::" if ":" in client else client, may_be_local=False)


def _parse_address(text: str) -> IPv4Address | IPv6Address:
    """Parse an IP address from a proxy header, which may include a port or be IPv4-mapped."""
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    address = ip_address(text)
    return getattr(address, "ipv4_mapped", None) or address
