"""Tests that processes which run side by side choose different ports."""

import socket
import subprocess
import sys

import psutil

from devnet.parts.ports import RESERVED, find_free_port
from tools.paths import ROOT

# Starts its search at the given port.
RIVAL = """
import itertools, sys
from devnet.parts import ports
ports._numbers = itertools.count(int(sys.argv[1]) - ports.FIRST)
print(ports.find_free_port())
"""


def test_other_process_skips_a_port_whose_server_has_not_started_yet():
    port = find_free_port()
    chosen = subprocess.check_output([sys.executable, "-c", RIVAL, str(port)], cwd=ROOT)  # noqa: S603
    assert int(chosen) != port
    socket.create_server(("127.0.0.1", port)).close()


def test_old_reservations_are_released():
    before = psutil.Process().num_fds()
    for _ in range(RESERVED + 10):
        find_free_port()
    assert psutil.Process().num_fds() <= before + RESERVED
