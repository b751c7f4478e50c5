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
    while True:
        port = FIRST + next(_numbers) % COUNT
        with socket.socket() as probe, socket.socket(type=socket.SOCK_DGRAM) as lock, suppress(OSError):
            lock.bind(("127.0.0.1", port))
            probe.bind(("127.0.0.1", port))
            _reservations.append(lock.detach())
            if len(_reservations) > RESERVED:
                os.close(_reservations.popleft())
            return port
