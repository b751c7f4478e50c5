"""Follows the page "Run a network on one server" in real containers. tests/README.md describes the rehearsal."""

import re
from pathlib import Path
from tempfile import mkdtemp

import pytest

from tests.kit.containers.terminal import run
from tests.kit.rehearsal.internet import rehearse
from tests.kit.rehearsal.one_server import PAGE
from tests.kit.rehearsal.servers import Containers
from tools.containers.node import find_node
from tools.containers.packages import WORK


def test_server_with_a_domain_pays_the_best_entrants_after_three_kills_and_a_restore() -> None:
    if find_node() is None:
        pytest.skip("the rehearsal adds network addresses, so it runs only on the isolated node")
    (build,) = re.findall("^docker build .*", PAGE, re.MULTILINE)
    run(*build.split())
    folder = Path(mkdtemp(dir=WORK, prefix="rehearsal-"))  # the node can mount only what is in WORK
    try:
        rehearse(folder, "0", program="one_server", in_containers=True)
    finally:
        Containers(folder, "lab").remove()
