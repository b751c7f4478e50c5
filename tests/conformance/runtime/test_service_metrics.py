"""Tests that a service exports why it is not ready, and that `operator doctor` reads it."""

from types import SimpleNamespace

import pytest

from zarathustra.cli.operator.checks import PRIVATE, CheckSkipped, check_private_peers, check_services
from zarathustra.cli.operator.service_metrics import fetch_metrics
from zarathustra.core.errors import Retry
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.runtime.lifecycle import Runtime


async def test_only_the_current_causes_are_reported() -> None:
    async def list_problems() -> list[str]:
        return (await fetch_metrics(f"http://127.0.0.1:{port}")).list_problems()

    runtime = Runtime("gateway")
    async with serve_http(build_app(runtime.health, runtime.metrics), "127.0.0.1:0") as port:
        for reason in ("starting", "bus_unreachable"):
            runtime.health.wait_for("bus", reason)
            assert await list_problems() == [f"waits for bus ({reason})"]
        runtime.health.fulfil("bus")
        for name, value in {"published": 1, "inbound_poll_age_seconds": 99, "peer_up": 1}.items():
            assert await list_problems() == []
            runtime.metrics.gauge(name, "").set(value)
        (problem,) = await list_problems()
        assert problem.startswith("has not been reached by any peer for 99 s: check the URL that you published")
        runtime.health.note_turn("clock", within_s=-1)
        assert await list_problems() == ["waits for clock (stalled)"]
    assert await list_problems() == ["does not respond: start it, or correct its address"]


async def test_rejected_post_expensive_gas_and_an_unknown_market_are_reported() -> None:
    runtime = Runtime("aggregator")
    async with serve_http(build_app(runtime.health, runtime.metrics), "127.0.0.1:0") as port:
        runtime.metrics.gauge("post_rejected", "").set(1)
        assert "cannot post" in (await fetch_metrics(f"http://127.0.0.1:{port}")).list_problems()[0]
        runtime.metrics.gauge("gas_above_cap", "").set(1)
        assert "gas costs more than its cap" in (await fetch_metrics(f"http://127.0.0.1:{port}")).list_problems()[0]
        runtime.metrics.gauge("unknown_market", "", ["market"]).labels(market="3").set(1)
        assert "lacks market 3" in (await fetch_metrics(f"http://127.0.0.1:{port}")).list_problems()[0]


async def test_private_peers_fail_the_check_only_if_the_gateway_reaches_no_quorum() -> None:
    runtime = Runtime("gateway")
    peer_up = runtime.metrics.gauge("peer_up", "", ["url"])
    reached = runtime.metrics.gauge("connected_stake_ratio", "")
    async with serve_http(build_app(runtime.health, runtime.metrics), "127.0.0.1:0") as port:
        urls = [f"http://127.0.0.1:{port}"]
        with pytest.raises(CheckSkipped, match=PRIVATE):  # it has not read the list of peers yet
            await check_private_peers(urls)

        peer_up.labels(url="http://working").set(1)
        peer_up.labels(url="http://cut-off").set(0)
        reached.set(2 / 3)
        assert await check_private_peers(urls) == "1 of 2 other gateways answer"

        reached.set(0.51)
        with pytest.raises(Retry, match=r"do not answer.*http://cut-off"):
            await check_private_peers(urls)
    with pytest.raises(CheckSkipped, match=PRIVATE):
        await check_private_peers(urls)


async def test_passing_check_names_the_services_that_it_asked() -> None:
    runtime = Runtime("gateway")
    async with serve_http(build_app(runtime.health, runtime.metrics), "127.0.0.1:0") as port:
        url = f"http://127.0.0.1:{port}"
        assert await check_services(SimpleNamespace(service_urls=(url,))) == f"1 ready: {url}"
