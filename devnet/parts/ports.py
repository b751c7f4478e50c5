"""Finds free ports on loopback."""

import itertools
import os
import socket
from collections import deque
from contextlib import suppress
from typing import Final

# Below the ephemeral range, where an outgoing connection could take a port before its server has bound it.
FIRST: Final = 20_000
COUNT: Final = 12_000
BLOCK: Final = 60  # ports per process id, so that processes that start together choose different ones
RESERVED: Final = 100  # more ports than a network chooses before its servers start

_numbers = itertools.count(os.getpid() * BLOCK)
_reservations: deque[int] = deque()  # file descriptors, oldest first


def find_free_port() -> int:
    """Return a TCP port that is free on loopback, and that no running process has recently got from this function.

    A server may take many seconds to bind its port. The UDP port of the same number serves as a lock between processes.
    """
    return next(filter(reserve_port, (FIRST + number % COUNT for number in _numbers)))


def reserve_port(port: int, *, is_restart: bool = False) -> bool:
    """Keep `find_free_port` from returning a port, and return whether it was free.

    With `is_restart`, the closed connections of the port's previous server do not count.
    """
    with socket.socket() as probe, socket.socket(type=socket.SOCK_DGRAM) as lock, suppress(OSError):
        lock.bind(("127.0.0.1", port))
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, is_restart)
        probe.bind(("127.0.0.1", port))
        _reservations.append(lock.detach())
        if len(_reservations) > RESERVED:
            os.close(_reservations.popleft())
        return True
    return False
