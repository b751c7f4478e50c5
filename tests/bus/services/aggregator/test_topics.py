"""Tests of the topic checks that the aggregator runs at startup."""

import os

import pytest

from services.aggregator.changelog import changelog_topic
from services.aggregator.wiring import prepare_topics
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics, fetch_missing_topics
from zarathustra.bus.topics import Profile, group_name
from zarathustra.core.errors import Invalid
from zarathustra.core.types import OperatorId

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_prepare_topics_fails_until_the_dead_letter_topic_exists(kafka_bootstrap: str) -> None:
    """Without a dead-letter topic, the first invalid record would block all later records."""
    access, operator = BusAccess(kafka_bootstrap), OperatorId(os.urandom(20))
    await create_topics(access, profile=Profile.TEST)
    with pytest.raises(Invalid, match=r"create them first .*dlq"):
        await prepare_topics(access, operator)
    await create_topics(access, profile=Profile.TEST, groups=[group_name("aggregator", operator)])
    assert await prepare_topics(access, operator) == 3
    assert await fetch_missing_topics(access, [changelog_topic(operator)]) == []
