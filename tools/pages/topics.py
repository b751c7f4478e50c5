"""Generates `docs/reference/topics.md` from the Kafka topics in `proto/topics.yaml`."""

from collections.abc import Collection

from tools.pages.markdown import build_list, build_page, build_paragraph, build_table, quote
from zarathustra.bus.topics import Cleanup, GroupTopicSpec, TopicCatalogue, TopicSpec

INTRODUCTION = """\
`zarathustra topics` creates the topics that are missing and complains about those that differ. No service creates one,
except the aggregator its changelog. Records with equal keys stay in order, so the partitions of a topic never change:
it grows by a new version.
"""
GROUP_INTRODUCTION = "Each consumer group has one of each, named `<group>.<suffix>`."


def build_topics(catalogue: TopicCatalogue, services: Collection[str]) -> str:
    """Build the topics page. Consumers that are not among `services` are marked as external."""
    profiles = [
        (quote(name), str(numbers.partitions), str(numbers.replication), str(numbers.min_insync_replicas))
        for name, numbers in catalogue.profiles.items()
    ]
    specs: tuple[TopicSpec | GroupTopicSpec, ...] = (*catalogue.topics, *catalogue.group_topics)
    return build_page(
        "Topics",
        "`proto/topics.yaml`",
        build_paragraph(INTRODUCTION),
        build_list(_describe(topic, services) for topic in catalogue.topics),
        build_paragraph(GROUP_INTRODUCTION),
        build_list(f"{quote(spec.suffix)}: {spec.meaning}" for spec in catalogue.group_topics),
        "## Layout",
        build_table(("`--profile`", "partitions", "replication", "in-sync replicas, at least"), profiles),
        build_table(("topic", "cleanup", "kept", "largest record", "partitions"), map(_describe_storage, specs)),
    )


def _describe(topic: TopicSpec, services: Collection[str]) -> str:
    consumers = ", ".join(_mark(name, services) for name in topic.consumers)
    return (
        f"{quote(topic.name)}, by {topic.key}: {topic.meaning} Records: {topic.facts}."
        f" From {_mark(topic.producer, services)} to {consumers}."
    )


def _mark(name: str, services: Collection[str]) -> str:
    return name if name in services else f"{name} (no service of this repository)"


def _describe_storage(spec: TopicSpec | GroupTopicSpec) -> tuple[str, ...]:
    name = spec.name if isinstance(spec, TopicSpec) else f"….{spec.suffix}"
    policy = {Cleanup.DELETE: "delete", Cleanup.COMPACT: "compact"}[spec.cleanup]
    kept = "always" if spec.retention_days == "kept" else f"{spec.retention_days} days"
    partitions = "by profile" if spec.partitions is None else str(spec.partitions)
    return quote(name), policy, kept, f"{spec.max_record_bytes // 1024} KiB", partitions
