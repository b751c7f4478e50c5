"""Fixtures that run the bus conformance tests on every bus implementation."""

import pytest

from tests.kit.bus.buses import Bus, KafkaBus, MemoryBus


@pytest.fixture(params=["memory", "kafka"])
def bus(request: pytest.FixtureRequest) -> Bus:
    if request.param == "memory":
        return MemoryBus()
    return KafkaBus(request.getfixturevalue("kafka_bootstrap"))
