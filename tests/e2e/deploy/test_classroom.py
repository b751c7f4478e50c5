"""A class on a private network with real processes. Screenshots are saved in the test's temporary folder."""

from pathlib import Path

import pytest

from devnet.parts.kafka_jars import DEFAULT_CACHE_DIR, fetch_jars
from tests.kit.chain.geth import skip_without_geth
from tests.kit.portal.browser import find_browser
from tests.kit.rehearsal.internet import rehearse


@pytest.mark.slow
def test_thirty_students_with_only_a_link_are_graded(tmp_path: Path) -> None:
    skip_without_geth()
    find_browser()
    fetch_jars(DEFAULT_CACHE_DIR)
    rehearse(tmp_path, "30", program="classroom", in_containers=False)
