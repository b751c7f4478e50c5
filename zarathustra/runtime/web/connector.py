"""An aiohttp connector that guards against SSRF, for URLs that come from untrusted users.

It checks the resolved IP address of every connection, because checking host names is not enough.
"""

import asyncio
import errno
import socket
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult

from zarathustra.core.ssrf import IpNetwork, is_allowed_host

MAX_LOOKUPS: Final = 512  # more than there can be gateways; threads start only when needed


def build_guarded_connector(
    *,
    may_be_local: bool,
    networks: Sequence[IpNetwork] = (),
    limit: int = 100,
    resolver: AbstractResolver | None = None,
) -> aiohttp.TCPConnector:
    """Build a connector that raises PermissionError for non-public addresses. Call it in a running event loop.

    Addresses in `networks` are allowed too. `limit` is the maximum number of connections, or 0 for no limit.
    """
    guard = _guard_sockets(may_be_local=may_be_local, networks=networks)
    return aiohttp.TCPConnector(socket_factory=guard, limit=limit, resolver=resolver)


class IsolatedResolver(AbstractResolver):
    """DNS resolver with its own threads. A few stalling name servers would fill the event loop's shared pool."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(MAX_LOOKUPS, thread_name_prefix="dns")

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        loop, numeric = asyncio.get_running_loop(), socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        found = await loop.run_in_executor(self._threads, socket.getaddrinfo, host, port, family, socket.SOCK_STREAM)
        return [
            ResolveResult(hostname=host, host=str(address[0]), port=port, family=kind, proto=protocol, flags=numeric)
            for kind, _type, protocol, _name, address in found
        ]

    async def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)


def _guard_sockets(
    *, may_be_local: bool, networks: Sequence[IpNetwork]
) -> Callable[[aiohttp.AddrInfoType], socket.socket]:
    def open_socket(target: aiohttp.AddrInfoType) -> socket.socket:
        family, kind, protocol, _name, address = target
        if not is_allowed_host(str(address[0]), may_be_local=may_be_local, networks=networks):
            raise PermissionError(errno.EACCES, f"{address[0]} is not a public address")
        return socket.socket(family, kind, protocol)

    return open_socket
