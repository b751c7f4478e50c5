"""Tests that the SSRF guard blocks host names that resolve to this machine, unless that is allowed."""

import aiohttp
import pytest

from zarathustra.runtime.health import Health
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.runtime.web.connector import build_guarded_connector
from zarathustra.telemetry.metrics import Metrics


async def ask(*, may_be_local: bool) -> int:
    connector = build_guarded_connector(may_be_local=may_be_local)
    async with (
        serve_http(build_app(Health(), Metrics("test")), "127.0.0.1:0") as port,
        aiohttp.ClientSession(connector=connector) as session,
        session.get(f"http://localhost:{port}/livez") as response,
    ):
        return response.status


async def test_connector_reaches_local_addresses_only_when_allowed() -> None:
    assert await ask(may_be_local=True) == 200
    with pytest.raises(aiohttp.ClientConnectorError):
        await ask(may_be_local=False)
