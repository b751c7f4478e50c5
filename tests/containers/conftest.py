"""Skips these tests unless `python -m tools.containers test` has selected a Docker daemon and a cluster."""

import os
import signal

import pytest


@pytest.fixture(scope="session", autouse=True)
def chosen_machine() -> None:
    if missing := os.environ.get("CONTAINERS_MISSING", "run them with `python -m tools.containers test`"):
        pytest.skip(missing)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that fixtures clean up on SIGTERM
