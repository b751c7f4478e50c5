"""Fuzz the portal's API with schemathesis and check that every response matches the OpenAPI document."""

import asyncio
import sys
from pathlib import Path
from typing import Final

import pytest

from tests.kit.portal.market import MarketChain, enter, name_operator, publish, register
from tests.kit.portal.site import open_site
from zarathustra.core.outcomes import Outcome

OPTIONS: Final = (
    *("--exclude-path", "/v1/events"),  # an endless event stream
    # `after` is an opaque cursor, so the API rejects some strings that the schema allows.
    *("--checks", "all", "--exclude-checks", "positive_data_acceptance"),
    *("--max-examples", "20", "--seed", "1", "--no-color"),
)
# This route tells uptime monitors with a 503 that the network cannot pay, and the test's network has no chain node.
CONFIGURATION: Final = """
[[operations]]
include-path = "/v1/status"
checks.not_a_server_error.expected-statuses = [200, "4xx", 503]
"""


@pytest.mark.slow
async def test_responses_to_arbitrary_requests_match_the_openapi_document(tmp_path: Path) -> None:
    (tmp_path / "schemathesis.toml").write_text(CONFIGURATION)
    market = MarketChain()
    market.mine(register(name_operator(0)), *publish(), *enter(1, 1, Outcome.IMPROVED, 700_000))
    async with open_site(tmp_path, market) as site:
        await site.wait_for("/v1/projects", '"champion_index":1')
        asking = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "schemathesis.cli", "run", *OPTIONS, f"{site.url}/v1/openapi.json"),
            cwd=tmp_path,
            stdout=asyncio.subprocess.PIPE,
        )
        out, _ = await asking.communicate()
        assert asking.returncode == 0, out.decode()
