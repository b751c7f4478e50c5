"""A test's tier is its folder below tests/. A socketless tier refuses connections."""

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

SOCKETLESS_TIERS = frozenset({"unit", "property", "golden"})
TIERS = SOCKETLESS_TIERS | {"conformance", "sandbox", "chain", "bus", "simnet", "e2e", "k8s", "containers"}
TESTS = Path(__file__).parent

# torch reads both at its import. Threads that wait for each other in a loop would take the cores from other checks.
os.environ |= {"OMP_NUM_THREADS": "1", "OMP_WAIT_POLICY": "passive"}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if find_tier(item) not in TIERS:
            raise pytest.UsageError(f"{item.nodeid} is in the folder of no tier, and would never run")


def find_tier(item: pytest.Item) -> str:
    return item.path.relative_to(TESTS).parts[0]


@pytest.fixture(autouse=True)
def own_log() -> Iterator[None]:
    """Undo what a command set in the test's process: it logs to that test's output, which is closed afterwards."""
    before = structlog.get_config()
    structlog.configure(**before)  # unconfigured, `get_logger` would bypass structlog in a run's first test
    yield
    structlog.configure(**before)


@pytest.fixture(autouse=True)
def no_sockets(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Refuse connections in the tiers that must not need them."""
    if find_tier(request.node) in SOCKETLESS_TIERS:

        def refuse(_socket: socket.socket, address: object) -> None:
            raise AssertionError(f"{request.node.name} tried to connect to {address!r}")

        monkeypatch.setattr(socket.socket, "connect", refuse)
