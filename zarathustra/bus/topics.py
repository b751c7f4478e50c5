"""Loads the catalogue of Kafka topics from `proto/topics.yaml`, and plans their creation."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from msgspec import Meta, Struct

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId, validate_length

DAY_MS: Final = 86_400_000
COMPACTED_SEGMENT_MS: Final = 4 * 3_600_000
NO_LIMIT: Final = -1  # Kafka's value for unlimited retention
Positive = Annotated[int, Meta(ge=1)]
Text = Annotated[str, Meta(min_length=1)]

# A wheel has the file next to this module; a checkout has it in `proto/`.
_CATALOGUE_PATHS: Final = (
    Path(__file__).with_name("topics.yaml"),
    Path(__file__).resolve().parents[2] / "proto" / "topics.yaml",
)


class Profile(StrEnum):
    PRODUCTION = "production"
    SINGLE = "single"
    TEST = "test"


class Cleanup(StrEnum):
    DELETE = "delete"
    COMPACT = "compact"


class ProfileSpec(Struct, frozen=True, forbid_unknown_fields=True):
    partitions: Positive
    replication: Positive
    min_insync_replicas: Positive


class StorageSpec(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The storage settings of a topic in the catalogue. `partitions` overrides the profile's partition count."""

    meaning: Text
    cleanup: Cleanup
    retention_days: Positive | Literal["kept"]
    max_record_bytes: Positive
    partitions: Positive | None = None

    @property
    def retention_ms(self) -> int:
        return NO_LIMIT if self.retention_days == "kept" else self.retention_days * DAY_MS


class TopicSpec(StorageSpec, frozen=True, kw_only=True):
    """A network-wide topic in the catalogue, with its key, producer and consumers."""

    name: Text
    key: Text
    facts: Text
    producer: Text
    consumers: tuple[Text, ...]


class GroupTopicSpec(StorageSpec, frozen=True, kw_only=True):
    """The specification of a Kafka topic of which each consumer group has its own, such as the retry topic."""

    suffix: Text


class TopicCatalogue(Struct, frozen=True, forbid_unknown_fields=True):
    profiles: Mapping[Profile, ProfileSpec]
    topics: tuple[TopicSpec, ...]
    group_topics: tuple[GroupTopicSpec, ...]


@dataclass(frozen=True)
class TopicPlan:
    """A topic to create, with its configuration."""

    name: str
    partitions: int
    replication: int
    configs: Mapping[str, str]


class GroupTopics(NamedTuple):
    retry: str
    dead_letters: str
    lease: str


def group_name(service: str, operator: OperatorId) -> str:
    """Return the consumer group of one operator's service. Its replicas share the group; two operators never do."""
    validate_length("operator", operator, 20)
    return f"{service}.{operator.hex()}"


def group_topics(group: str) -> GroupTopics:
    """Return the names of a consumer group's retry, dead-letter and leader election (lease) topics."""
    return GroupTopics(retry=f"{group}.retry.v1", dead_letters=f"{group}.dlq.v1", lease=f"{group}.lease.v1")


def lease_name(group: str) -> str:
    """Return the name of the leader election among the replicas in a consumer group.

    The election uses this name as its own Kafka consumer group and as its transactional id.
    """
    return f"{group}.lease"


def plan_topics(catalogue: TopicCatalogue, *, profile: Profile, groups: Iterable[str] = ()) -> list[TopicPlan]:
    """Plan all shared topics and the per-group topics of `groups`, with the profile's partitions and replication."""
    numbers = catalogue.profiles[profile]
    shared = [_plan_topic(topic.name, topic, numbers) for topic in catalogue.topics]
    own = [
        _plan_topic(f"{group}.{topic.suffix}", topic, numbers) for group in groups for topic in catalogue.group_topics
    ]
    return shared + own


def find_missing_topics(plans: Sequence[TopicPlan], existing: Mapping[str, int]) -> list[TopicPlan]:
    """Return the plans whose topic is not in `existing` (name → number of partitions).

    Raises Invalid(BAD_SETTING) with the names of *all* topics that exist with another number of partitions.
    """
    drift = [
        f"{plan.name} has {existing[plan.name]} partitions, not {plan.partitions}"
        for plan in plans
        if existing.get(plan.name, plan.partitions) != plan.partitions
    ]
    if drift:
        cause = "topics differ from topics.yaml: were they created with another --profile?"
        raise Invalid(Reason.BAD_SETTING, cause, drift="; ".join(drift))
    return [plan for plan in plans if plan.name not in existing]


def load_catalogue() -> TopicCatalogue:
    """Load the installed topic catalogue. Raises Invalid(BAD_SETTING)."""
    source = next(path for path in _CATALOGUE_PATHS if path.exists())
    return parse_catalogue(source.read_text(encoding="utf-8"))


def parse_catalogue(text: str) -> TopicCatalogue:
    """Parse a topic catalogue. Raises Invalid(BAD_SETTING) with the location of a missing, unknown or bad value."""
    try:
        catalogue = msgspec.yaml.decode(text, type=TopicCatalogue)
    except msgspec.ValidationError as error:
        raise Invalid(Reason.BAD_SETTING, f"topics: {error}") from error
    if missing := set(Profile) - catalogue.profiles.keys():
        raise Invalid(Reason.BAD_SETTING, "topics: a profile is missing", missing=sorted(missing))
    _validate_unique([topic.name for topic in catalogue.topics])
    _validate_unique([topic.suffix for topic in catalogue.group_topics])
    return catalogue


def _plan_topic(name: str, spec: StorageSpec, numbers: ProfileSpec) -> TopicPlan:
    configs = {
        "cleanup.policy": spec.cleanup.value,
        # Apache Kafka then decompresses incoming batches, so the size limit below applies to their content. Other
        # brokers ignore this: see `kafka.batches`.
        "compression.type": "uncompressed",
        "retention.ms": str(spec.retention_ms),
        # Set explicitly, because many clusters have a default size limit that deletes records early.
        "retention.bytes": str(NO_LIMIT),
        "max.message.bytes": str(spec.max_record_bytes),
        # Use the brokers' clock. Forged timestamps could roll a new log segment per record and keep it forever.
        "message.timestamp.type": "LogAppendTime",
        "min.insync.replicas": str(numbers.min_insync_replicas),
    }
    if spec.cleanup is Cleanup.COMPACT:
        # Kafka never compacts the newest segment. By default, each start would read up to a week of checkpoints.
        configs["segment.ms"] = str(COMPACTED_SEGMENT_MS)
    return TopicPlan(name, spec.partitions or numbers.partitions, numbers.replication, configs)


def _validate_unique(names: Sequence[str]) -> None:
    if len(set(names)) != len(names):
        raise Invalid(Reason.BAD_SETTING, "topics: a name occurs twice", names=sorted(names))


def unknown_topics(names: Iterable[str]) -> Invalid:
    """Build the error for missing topics, on which a consumer would otherwise wait forever and look healthy."""
    return Invalid(Reason.BAD_SETTING, "topics do not exist: create them first", topics=sorted(map(str, names)))
