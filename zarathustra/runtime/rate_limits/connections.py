"""Limits a public port's connections, so that clients cannot use up the process's file descriptors."""

import asyncio
import resource
from collections import Counter
from itertools import count
from typing import Final
from weakref import WeakKeyDictionary

from aiohttp import web
from aiohttp.typedefs import Handler

OWN_DESCRIPTORS: Final = 640  # for connections to 127 peers, the store, the broker and the nodes
MIN_CONNECTIONS, MAX_CONNECTIONS = 128, 1_024  # to the public port; each has buffers


def compute_max_connections() -> int:
    """Return how many connections to the public port fit the process's limit on open files."""
    descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return min(max(descriptors - OWN_DESCRIPTORS, MIN_CONNECTIONS), MAX_CONNECTIONS)


class ConnectionLimit:
    """Makes room for a new connection by closing the least recently used one of the address that has the most.

    If newcomers were refused instead, idle connections could lock everybody out.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._ticks = count()
        self._used = WeakKeyDictionary[asyncio.BaseTransport, int]()

    @web.middleware
    async def note_request(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        if request.transport is not None:
            self._used[request.transport] = next(self._ticks)
        return await handler(request)

    def accept(self, server: web.Server) -> asyncio.Protocol:
        """Return the protocol for a new connection. Those that arrive in the same instant are counted at the next."""
        transports = [one.transport for one in server.connections if one.transport and not one.transport.is_closing()]
        for transport in transports:
            self._used.setdefault(transport, next(self._ticks))
        if len(transports) >= self._limit:
            hosts = {one: (one.get_extra_info("peername") or ("",))[0] for one in transports}
            held = Counter(hosts.values())
            transports.sort(key=lambda one: (held[hosts[one]], -self._used[one]))
            for transport in transports[self._limit - 1 :]:
                transport.abort()
        return server()
