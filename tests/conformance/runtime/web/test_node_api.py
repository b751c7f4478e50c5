"""Tests for every path and status code of EigenLayer's AVS Node API (specification v0.0.1)."""

from collections.abc import Callable
from typing import Any

import aiohttp
import pytest

from tests.kit.clock import FakeClock
from zarathustra.runtime.health import DRAINING, Health
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.web.node_api import build_node_app


async def ask(health: Health, path: str) -> tuple[int, Any]:
    """GET a Node API path and return the status and the JSON body, if any."""
    async with (
        serve_http(build_node_app("validator", health), "127.0.0.1:0") as port,
        aiohttp.ClientSession() as session,
        session.get(f"http://127.0.0.1:{port}/eigen/node{path}") as response,
    ):
        return response.status, await response.json() if await response.read() else None


def make_ready() -> Health:
    health = Health()
    health.fulfil("chain")
    health.fulfil("bus")
    return health


def make_starting() -> Health:
    health = make_ready()
    health.wait_for("bus", "starting")
    return health


def make_broken() -> Health:
    health = make_ready()
    health.wait_for("bus", "bus_unreachable")
    return health


def make_draining() -> Health:
    health = make_ready()
    health.wait_for("lifecycle", DRAINING)
    return health


def make_standing() -> Health:
    clock = FakeClock()
    health = Health(lambda: clock.now_ms() / 1_000)
    health.note_turn("clock", within_s=10)
    clock.advance(11_000)
    return health


async def test_node_endpoint_returns_the_node_name_and_versions() -> None:
    status, document = await ask(Health(), "")
    assert (status, document["node_name"], document["spec_version"]) == (200, "zarathustra-validator", "v0.0.1")
    assert document["node_version"].startswith("v")


@pytest.mark.parametrize(
    "make, status",
    [(make_ready, 200), (make_starting, 206), (make_broken, 206), (make_draining, 503), (make_standing, 503)],
)
async def test_node_health_returns_the_status_code_for_each_state(make: Callable[[], Health], status: int) -> None:
    assert await ask(make(), "/health") == (status, None)


@pytest.mark.parametrize(
    "make, word, code", [(make_ready, "Up", 200), (make_starting, "Initializing", 206), (make_broken, "Down", 503)]
)
async def test_service_status_is_reported_in_the_list_and_individually(
    make: Callable[[], Health], word: str, code: int
) -> None:
    status, document = await ask(make(), "/services")
    assert (status, [one["id"] for one in document["services"]]) == (200, ["chain", "bus"])
    assert document["services"][1] == {
        "id": "bus",
        "name": "Bus",
        "description": "The network's Kafka brokers",
        "status": word,
    }
    assert await ask(make(), "/services/bus/health") == (code, None)


async def test_draining_node_lists_only_its_dependencies_as_services() -> None:
    _status, document = await ask(make_draining(), "/services")
    assert [one["status"] for one in document["services"]] == ["Up", "Up"]


async def test_health_of_an_unknown_service_is_not_found() -> None:
    assert (await ask(make_ready(), "/services/database/health"))[0] == 404


@pytest.mark.parametrize("path", ["", "/health", "/services", "/services/bus/health"])
async def test_only_the_supported_api_version_is_served(path: str) -> None:
    assert (await ask(make_ready(), f"{path}?version=v0.0.1"))[0] == 200
    assert await ask(make_ready(), f"{path}?version=v9.9.9") == (404, {"message": "API version not found"})
