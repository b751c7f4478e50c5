"""A pytest fixture that shares one Kafka broker across the test session.

To use it, add this line to the test module:

    pytest_plugins = ["tests.kit.bus.kafka_fixture"]

The fixture `kafka_bootstrap` is the broker's address. The broker starts with the first test that needs it and has no
topics. Create the topics you need under unique names (`buses.unique_name`).
"""

import asyncio
from collections.abc import Iterator

import pytest

from devnet.parts.kafka import KafkaBroker


@pytest.fixture(scope="session")
def kafka_bootstrap(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    # Automatic topic creation is Kafka's default. Our clients must not trigger it.
    broker = KafkaBroker(tmp_path_factory.mktemp("kafka"), extra_properties="auto.create.topics.enable=true\n")
    with asyncio.Runner() as runner:  # needs its own event loop, because each test gets a new one
        runner.run(broker.start())
        yield broker.bootstrap_servers
        runner.run(broker.stop())
