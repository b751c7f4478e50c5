"""Tests of Kafka admin requests, against a broker without ACLs on which the topic does not exist yet."""

from collections.abc import Mapping

import pytest
from aiokafka.admin import AIOKafkaAdminClient, NewTopic

from tests.kit.bus.buses import unique_name
from tests.kit.waiting import until
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import allow, check_topics, create_topics, fetch_layout, fetch_missing_topics
from zarathustra.bus.kafka.grants import Grant, Operation, Pattern, Resource
from zarathustra.bus.topics import Profile, ProfileSpec, group_topics
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_granting_access_fails_if_broker_security_is_disabled(kafka_bootstrap: str) -> None:
    grant = Grant(Resource.TOPIC, "t.v1", Pattern.LITERAL, Operation.READ)
    with pytest.raises(Invalid, match="SecurityDisabled") as caught:
        await allow(BusAccess(kafka_bootstrap), "alice", [grant])
    assert caught.value.reason is Reason.BAD_SETTING


async def test_fetch_layout_describes_an_existing_topic_and_rejects_a_missing_one(kafka_bootstrap: str) -> None:
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    with pytest.raises(Invalid, match="no-such-topic"):
        await fetch_layout(access, "no-such-topic")  # if this auto-created the topic, it would exist before those below
    created = await create_topics(access, profile=Profile.TEST, groups=[group])
    assert set(group_topics(group)) <= set(created)
    assert await fetch_layout(access, group_topics(group).retry) == ProfileSpec(3, 1, min_insync_replicas=1)
    assert await fetch_missing_topics(access, [group_topics(group).retry, "no-such-topic"]) == ["no-such-topic"]


async def test_create_topics_creates_the_rest_and_gives_a_fix_for_a_misconfigured_topic(
    kafka_bootstrap: str,
) -> None:
    access, group = BusAccess(kafka_bootstrap), unique_name("group")
    topics = group_topics(group)
    await make_topic(kafka_bootstrap, topics.retry, {"retention.ms": "604800000", "retention.bytes": "1000000"})
    with pytest.raises(Invalid, match=rf"{topics.retry}: .*retention\.ms is 604800000") as caught:
        await create_topics(access, profile=Profile.TEST, groups=[group])
    assert caught.value.reason is Reason.BAD_SETTING
    assert "retention.ms=1209600000,retention.bytes=-1" in str(caught.value)
    assert await fetch_missing_topics(access, topics) == []


async def test_topic_with_broker_side_compression_is_rejected(kafka_bootstrap: str) -> None:
    """Our consumers skip compressed records, so broker-side compression would hide honest producers' records."""
    access, packed, plain = BusAccess(kafka_bootstrap), unique_name("packed"), unique_name("plain")
    await make_topic(kafka_bootstrap, packed, {"compression.type": "gzip"})
    await make_topic(kafka_bootstrap, plain, {})
    await check_topics(access, [plain])
    with pytest.raises(Invalid, match=f"--entity-name {packed} --add-config compression.type=producer"):
        await check_topics(access, [plain, packed])


async def make_topic(servers: str, name: str, configs: Mapping[str, str]) -> None:
    """Create a topic with the cluster's defaults, as a third-party tool would."""
    admin = AIOKafkaAdminClient(bootstrap_servers=servers)
    await admin.start()
    await admin.create_topics([NewTopic(name, 3, 1, topic_configs=dict(configs))])
    await admin.close()

    async def is_known() -> bool:
        return await fetch_missing_topics(BusAccess(servers), [name]) == []

    await until(is_known)
