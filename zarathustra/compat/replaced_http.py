"""Released helpers for aiohttp sessions. Deprecated: use `zarathustra.system.http_client`."""

from collections.abc import Sequence
from functools import partial
from typing import Any

import aiohttp

from zarathustra.core.ssrf import IpNetwork
from zarathustra.system.http_client import AddressGuard, open_socket


def build_guarded_connector(
    *, may_be_local: bool, networks: Sequence[IpNetwork] = (), **options: Any
) -> aiohttp.TCPConnector:
    """Build a connector that refuses non-public addresses."""
    return aiohttp.TCPConnector(
        socket_factory=partial(open_socket, AddressGuard(may_be_local, networks), None), **options
    )


async def read_bounded(response: aiohttp.ClientResponse, limit: int) -> bytes:
    """Read a response body, stopping soon after `limit` bytes."""
    body = bytearray()
    while len(body) <= limit and (piece := await response.content.readany()):
        body += piece
    return bytes(body)
