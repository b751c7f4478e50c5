"""What a public service gives to each stranger: a share of its requests, of its space or of its places."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from aiohttp import web

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MINUTE: Final = 60.0
SITE_CHARACTERS: Final = len("2001:0db8:0000")  # 48 bits, which one customer may have
MAX_NAMES: Final = 100_000  # a botnet has more; past this the counts start anew, and memory stays bounded


class RateLimiter:
    """Counts what each name takes, in requests or in bytes."""

    def __init__(self, limit: int, *, window_seconds: float = MINUTE) -> None:
        self._limit = limit
        self._window_seconds = window_seconds
        self._taken: Counter[str] = Counter()
        self._since = 0.0

    def take(self, name: str, amount: int = 1) -> None:
        """Count `amount`. Raises as `validate`, and then counts nothing."""
        self.validate(name, amount)
        self._taken.update(dict.fromkeys(list_limits(name, self._limit), amount))

    def validate(self, name: str, amount: int) -> None:
        """Raise Invalid(TOO_MANY_REQUESTS) when the share has less than `amount` left."""
        now = asyncio.get_running_loop().time()
        if now - self._since >= self._window_seconds or len(self._taken) >= MAX_NAMES:
            self._taken.clear()
            self._since = now
        if any(self._taken[one] + amount > limit for one, limit in list_limits(name, self._limit).items()):
            raise Invalid(
                Reason.TOO_MANY_REQUESTS, "share is used up", limit=self._limit, window_seconds=self._window_seconds
            )


class ConcurrencyLimiter:
    """Bounds how many things each name holds at one time, such as open connections. Keeps only names that hold one."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._held: Counter[str] = Counter()

    @contextmanager
    def hold(self, name: str) -> Iterator[None]:
        """Hold one more place inside the block. Raises Invalid(TOO_MANY_REQUESTS) when the name has none left."""
        limits = list_limits(name, self._limit)
        if any(self._held[one] >= limit for one, limit in limits.items()):
            raise Invalid(Reason.TOO_MANY_REQUESTS, "all places of this address are taken", limit=self._limit)
        self._held += Counter(limits.keys())
        try:
            yield
        finally:
            self._held -= Counter(limits.keys())  # drops names that hold none


def list_limits(name: str, limit: int) -> dict[str, int]:
    """Return what is counted when a client takes something, and how much of it each may have.

    A home or a server may have up to 65,536 IPv6 networks for nothing: together they get as much as two clients.
    """
    return {name: limit, name_site(name): 2 * limit} if ":" in name else {name: limit}


def name_site(name: str) -> str:
    """Return what all networks of one home or server share: the first 48 bits of an IPv6 one, or all of an address."""
    return name[:SITE_CHARACTERS] if ":" in name else name


def name_client(request: web.Request, address_header: str | None) -> str:
    """Return whose share a request takes: an address, or for IPv6 the network of 2⁶⁴ that a server or a phone gets."""
    text = request.headers.get(address_header, "") if address_header else request.remote or ""
    try:
        address = _parse_address(text.rpartition(",")[2].strip())  # a proxy appends; what stands before is the client's
    except ValueError:
        return "unknown"
    return address.exploded[:19]  # an IPv4 address is shorter


def _parse_address(text: str) -> IPv4Address | IPv6Address:
    """Parse an address as proxies write it: with a port or without, and IPv4 perhaps within IPv6."""
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    address = ip_address(text)
    return getattr(address, "ipv4_mapped", None) or address
