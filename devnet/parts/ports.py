"""Finds free ports on loopback."""

import itertools
import os
import socket
from contextlib import suppress
from typing import Final

# Below the ephemeral range, where an outgoing connection could take a port before its server has bound it.
FIRST: Final = 20_000
COUNT: Final = 12_000
BLOCK: Final = 60  # ports per process id, so that processes that start together choose different ones

_numbers = itertools.count(os.getpid() * BLOCK)


def find_free_port() -> int:
    """Return a loopback port that is free now, and that this process has not returned recently."""
    while True:
        port = FIRST + next(_numbers) % COUNT
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port
