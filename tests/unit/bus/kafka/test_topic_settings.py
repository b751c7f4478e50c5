"""Tests for detecting topic settings that would lose, reject or compress records, and for the suggested fix."""

import pytest

from zarathustra.bus.kafka.topic_settings import describe_wrong_settings, find_wrong_settings, is_compressed_by_brokers
from zarathustra.bus.topics import Profile, TopicPlan, load_catalogue, plan_topics
from zarathustra.core.types import Topic

PLANS = {plan.name: plan for plan in plan_topics(load_catalogue(), profile=Profile.PRODUCTION)}
KEPT, COMPACTED = PLANS[Topic.CHAIN_EVENTS], PLANS[Topic.INDEXER_CHECKPOINT]


@pytest.mark.parametrize("plan", PLANS.values(), ids=lambda plan: plan.name)
def test_settings_that_match_the_plan_are_not_reported(plan: TopicPlan) -> None:
    assert find_wrong_settings(plan, plan.configs) == {}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("retention.bytes", "1073741824"),
        ("retention.ms", "604800000"),
        ("cleanup.policy", "compact"),
        ("cleanup.policy", "compact,delete"),
        ("compression.type", "zstd"),
        ("max.message.bytes", "1000"),
        ("max.message.bytes", "8388608"),
        ("min.insync.replicas", "1"),
    ],
)
def test_differing_setting_is_reported_with_the_expected_value(name: str, value: str) -> None:
    assert find_wrong_settings(KEPT, {**KEPT.configs, name: value}) == {name: KEPT.configs[name]}


@pytest.mark.parametrize(
    ("plan", "name", "value"),
    [
        (KEPT, "compression.type", "producer"),  # hosted clusters offer nothing else
        (KEPT, "min.insync.replicas", "3"),
        (KEPT, "message.timestamp.type", "CreateTime"),  # as in topics created by 0.1.0
        (PLANS[Topic.CERTIFICATES], "retention.ms", "-1"),  # also as in 0.1.0
        (COMPACTED, "retention.bytes", "1073741824"),  # retention does not apply to compacted topics
        (COMPACTED, "retention.ms", "604800000"),
        (COMPACTED, "segment.ms", "604800000"),  # as in 0.6.0
    ],
)
def test_equally_acceptable_value_is_not_reported(plan: TopicPlan, name: str, value: str) -> None:
    assert find_wrong_settings(plan, {**plan.configs, name: value}) == {}


def test_settings_that_brokers_omit_are_not_reported() -> None:
    assert find_wrong_settings(KEPT, {}) == {}


def test_description_lists_the_wrong_settings_and_the_command_to_fix_them() -> None:
    text = describe_wrong_settings(KEPT, {**KEPT.configs, "retention.ms": "5", "retention.bytes": "9"})
    assert "chain-events.v1: retention.ms is 5, not -1, retention.bytes is 9, not -1" in text
    assert "--entity-name chain-events.v1 --add-config retention.ms=-1,retention.bytes=-1" in text


@pytest.mark.parametrize(("value", "is_packed"), [("producer", False), ("uncompressed", False), ("lz4", True)])
def test_broker_side_compression_is_detected_from_the_compression_type(value: str, is_packed: bool) -> None:
    assert is_compressed_by_brokers({"compression.type": value}) == is_packed
