"""An aiohttp connector that guards against SSRF, for URLs that come from untrusted users.

It checks the resolved IP address of every connection, because checking host names is not enough.
"""

import socket
from collections.abc import Callable

import aiohttp

from zarathustra.core.ssrf import is_allowed_host


def build_guarded_connector(*, may_be_local: bool) -> aiohttp.TCPConnector:
    """Build a connector that raises PermissionError for non-public addresses. Call it in a running event loop."""
    return aiohttp.TCPConnector(socket_factory=_guard_sockets(may_be_local=may_be_local))


def _guard_sockets(*, may_be_local: bool) -> Callable[[aiohttp.AddrInfoType], socket.socket]:
    def open_socket(target: aiohttp.AddrInfoType) -> socket.socket:
        family, kind, protocol, _name, address = target
        if not is_allowed_host(str(address[0]), may_be_local=may_be_local):
            raise PermissionError(f"{address[0]} is not a public address")
        return socket.socket(family, kind, protocol)

    return open_socket
