"""These tests run only where `python -m tools.containers test` has chosen a Docker and a cluster for them."""

import os
import signal

import pytest


@pytest.fixture(scope="session", autouse=True)
def chosen_machine() -> None:
    if missing := os.environ.get("CONTAINERS_MISSING", "run them with `python -m tools.containers test`"):
        pytest.skip(missing)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # fixtures then remove what they created
