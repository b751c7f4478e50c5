"""Follows the page "Open a network" with real processes. tests/README.md describes the rehearsal."""

from pathlib import Path

import pytest

from devnet.parts.anvil_program import fetch_anvil
from devnet.parts.kafka_jars import DEFAULT_CACHE_DIR, fetch_jars
from tests.kit.rehearsal.internet import rehearse


@pytest.mark.slow
def test_founders_page_leads_to_a_free_entrants_payment_in_usdc(tmp_path: Path) -> None:
    fetch_anvil()  # the rehearsal cannot download anything
    fetch_jars(DEFAULT_CACHE_DIR)
    rehearse(tmp_path, in_containers=False)
