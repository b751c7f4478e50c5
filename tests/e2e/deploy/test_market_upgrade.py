"""Upgrades a network on one server from release 0.8.0, with real processes. tests/README.md describes the rehearsal."""

from pathlib import Path

import pytest

from devnet.parts.kafka_jars import DEFAULT_CACHE_DIR, fetch_jars
from tests.kit.chain.geth import skip_without_geth
from tests.kit.rehearsal.internet import rehearse


@pytest.mark.slow
def test_old_projects_finish_in_the_old_market_and_the_new_one_caps_a_cycle(tmp_path: Path) -> None:
    skip_without_geth()
    fetch_jars(DEFAULT_CACHE_DIR)
    rehearse(tmp_path, program="upgrade", in_containers=False)
