"""Compares an existing Kafka topic's configuration with the planned one.

The topic may have been created with a cluster's defaults, which can lose, reject or compress our records.
"""

from collections.abc import Mapping
from typing import Final

from zarathustra.bus.topics import NO_LIMIT, Cleanup, TopicPlan

PACKING: Final = "compression.type"
# With these values, brokers add no compression. Our producers never compress and our consumers skip compressed batches,
# so "producer" is as good as "uncompressed". Hosted clusters support nothing else.
AS_SENT: Final = frozenset({"producer", "uncompressed"})

_FOR_DELETION: Final = frozenset({"retention.ms", "retention.bytes"})  # irrelevant for a compacted topic
_FOR_NEW: Final = frozenset({"message.timestamp.type", "segment.ms"})  # topics of earlier releases must keep working
_AT_LEAST: Final = frozenset({"min.insync.replicas", *_FOR_DELETION})  # 0.1.0 kept certificates forever


def is_compressed_by_brokers(settings: Mapping[str, str]) -> bool:
    """Return whether the brokers compress a topic, which would make our consumers skip all its records."""
    return settings.get(PACKING, "producer") not in AS_SENT


def find_wrong_settings(plan: TopicPlan, settings: Mapping[str, str]) -> dict[str, str]:
    """Return the misconfigured settings with their planned values. Settings that brokers do not report are ignored."""
    return {
        name: planned
        for name, planned in plan.configs.items()
        if name in settings and not _satisfies_plan(plan, name, settings[name])
    }


def describe_wrong_settings(plan: TopicPlan, settings: Mapping[str, str]) -> str:
    """Describe a topic's misconfigured settings and the command that fixes them. Empty if there are none."""
    wrong = find_wrong_settings(plan, settings)
    if not wrong:
        return ""
    facts = ", ".join(f"{name} is {settings[name]}, not {planned}" for name, planned in wrong.items())
    return f"{plan.name}: {facts}; fix it with `{format_fix_command(plan.name, wrong)}`"


def format_fix_command(topic: str, settings: Mapping[str, str]) -> str:
    """Return the `kafka-configs` command that applies these settings to a topic."""
    pairs = ",".join(f"{name}={value}" for name, value in settings.items())
    return (
        f"kafka-configs --bootstrap-server $KAFKA_BOOTSTRAP_SERVERS --alter --entity-type topics --entity-name {topic}"
        f" --add-config {pairs}"
    )


def _satisfies_plan(plan: TopicPlan, name: str, value: str) -> bool:
    planned = plan.configs[name]
    if name == PACKING:
        return value in AS_SENT
    if name in _FOR_NEW:
        return True
    if name in _FOR_DELETION and plan.configs["cleanup.policy"] == Cleanup.COMPACT:
        return True
    if name in _AT_LEAST:
        return int(value) == NO_LIMIT or int(value) >= int(planned) != NO_LIMIT
    return value == planned
