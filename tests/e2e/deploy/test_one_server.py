"""Follows the page "Run a network on one server" with real processes. tests/README.md describes the rehearsal."""

from pathlib import Path

import pytest

from devnet.parts.kafka_jars import DEFAULT_CACHE_DIR, fetch_jars
from tests.kit.chain.geth import skip_without_geth
from tests.kit.rehearsal.internet import rehearse


@pytest.mark.slow
def test_intranet_server_pays_the_best_entrants_after_twenty_kills_and_a_restore(tmp_path: Path) -> None:
    skip_without_geth()
    fetch_jars(DEFAULT_CACHE_DIR)
    rehearse(tmp_path, "20", program="one_server", in_containers=False)
