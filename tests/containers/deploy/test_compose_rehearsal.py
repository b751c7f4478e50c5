"""Follows the page "Open a network" in real containers. tests/README.md describes the rehearsal."""

import re
from pathlib import Path
from tempfile import mkdtemp

import pytest

from tests.kit.containers.terminal import run
from tests.kit.rehearsal.internet import SERVERS, rehearse
from tests.kit.rehearsal.journey import PAGE
from tests.kit.rehearsal.servers import Containers
from tools.containers.node import find_node
from tools.containers.packages import WORK


def test_founders_page_leads_to_a_free_entrants_payment_in_usdc() -> None:
    if find_node() is None:
        pytest.skip("the rehearsal adds network addresses, so it runs only on the isolated node")
    (build,) = re.findall("^docker build .*", PAGE, re.MULTILINE)
    run(*build.split())
    folder = Path(mkdtemp(dir=WORK, prefix="rehearsal-"))  # the node can mount only what is in WORK
    try:
        rehearse(folder, in_containers=True)
    finally:
        for name in SERVERS:
            Containers(folder, name).remove()
