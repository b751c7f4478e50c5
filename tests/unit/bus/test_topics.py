"""Tests for the contents of the topic table, and for the parser's validation of such tables."""

import pytest
import yaml

from zarathustra.bus.kafka.member import MAX_BATCH_BYTES
from zarathustra.bus.topics import (
    NO_LIMIT,
    Cleanup,
    Profile,
    find_missing_topics,
    group_name,
    group_topics,
    load_catalogue,
    parse_catalogue,
    plan_topics,
    unknown_topics,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.types import OperatorId, Topic

TABLE = """
profiles:
  production: {partitions: 12, replication: 3, min_insync_replicas: 2}
  single: {partitions: 12, replication: 1, min_insync_replicas: 1}
  test: {partitions: 3, replication: 1, min_insync_replicas: 1}
topics:
  - {name: a.v1, meaning: m, key: k, facts: f, producer: p, consumers: [c],
     cleanup: delete, retention_days: 14, max_record_bytes: 1000}
group_topics:
  - {suffix: dlq.v1, meaning: m, cleanup: delete, retention_days: kept, max_record_bytes: 2000}
"""


def test_catalogue_has_exactly_the_topics_that_the_code_uses() -> None:
    assert {topic.name for topic in load_catalogue().topics} == set(Topic)


def test_catalogue_has_the_required_retention() -> None:
    topics = {topic.name: topic for topic in load_catalogue().topics}

    kept = {name for name, topic in topics.items() if topic.retention_ms == NO_LIMIT}
    assert kept == {Topic.CHAIN_EVENTS, Topic.INDEXER_CHECKPOINT}  # operators cannot write to these
    assert [name for name, t in topics.items() if t.cleanup is Cleanup.COMPACT] == [Topic.INDEXER_CHECKPOINT]


def test_catalogue_has_the_group_topics_that_the_consumer_loop_writes() -> None:
    names = {f"g.{topic.suffix}" for topic in load_catalogue().group_topics}

    assert names == set(group_topics("g"))


def test_dead_letter_size_limit_exceeds_any_record_that_services_send() -> None:
    catalogue = load_catalogue()
    largest = max(topic.max_record_bytes for topic in catalogue.topics if topic.cleanup is Cleanup.DELETE)

    assert min(topic.max_record_bytes for topic in catalogue.group_topics) > 2 * largest


def test_one_batch_per_partition_fits_in_an_event_hubs_request() -> None:
    assert MAX_BATCH_BYTES * load_catalogue().profiles[Profile.PRODUCTION].partitions < 1_000_000


@pytest.mark.parametrize(
    ("profile", "partitions", "replication"), [("production", 12, 3), ("single", 12, 1), ("test", 3, 1)]
)
def test_profile_sets_partition_count_and_replication(profile: str, partitions: int, replication: int) -> None:
    plans = plan_topics(load_catalogue(), profile=Profile(profile), groups=["performer.aa"])

    by_name = {plan.name: plan for plan in plans}
    assert by_name["evaluations.v1"].partitions == partitions
    assert by_name["evaluations.v1"].replication == replication
    assert by_name["evaluations.v1"].configs["retention.ms"] == str(14 * 86_400_000)
    assert by_name["indexer-checkpoint.v1"].partitions == 1
    assert {"performer.aa.retry.v1", "performer.aa.dlq.v1"} <= by_name.keys()


def test_missing_topics_exclude_existing_ones() -> None:
    plans = plan_topics(parse_catalogue(TABLE), profile=Profile.TEST, groups=["g"])

    assert [plan.name for plan in find_missing_topics(plans, {"a.v1": 3, "unrelated": 7})] == ["g.dlq.v1"]


def test_partition_count_drift_error_names_every_affected_topic() -> None:
    plans = plan_topics(parse_catalogue(TABLE), profile=Profile.TEST, groups=["g"])

    with pytest.raises(Invalid) as caught:
        find_missing_topics(plans, {"a.v1": 4, "g.dlq.v1": 5})
    assert "a.v1 has 4 partitions, not 3; g.dlq.v1 has 5 partitions, not 3" in str(caught.value)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("meaning: m, key: k", "key: k"),
        ("key: k", "key: k, colour: blue"),
        ("retention_days: 14", "retention_days: forever"),
        ("retention_days: 14", "retention_days: 0"),
        ("cleanup: delete, retention_days: 14", "cleanup: shred, retention_days: 14"),
        ("max_record_bytes: 1000", "max_record_bytes: true"),
        ("partitions: 12", "partitions: 12.5"),
        ("  test: {partitions: 3, replication: 1, min_insync_replicas: 1}\n", ""),
        ("name: a.v1", "name: ''"),
        ("group_topics:", "groups:"),
        ("consumers: [c]", "consumers: [1]"),
        ("topics:\n", "topics:\n  - 5\n"),
        ("key: k", "key: k, partitions: 0"),
    ],
)
def test_invalid_catalogue_is_rejected(old: str, new: str) -> None:
    assert old in TABLE

    with pytest.raises(Invalid, match=r"^bad_setting:"):
        parse_catalogue(TABLE.replace(old, new))


def test_invalid_number_is_reported_with_its_location() -> None:
    with pytest.raises(Invalid, match=r"topics\[0\]\.max_record_bytes"):
        parse_catalogue(TABLE.replace("max_record_bytes: 1000", "max_record_bytes: 0"))


@pytest.mark.parametrize("topics", ["topics", "group_topics"])
def test_duplicate_topic_name_is_rejected(topics: str) -> None:
    table = yaml.safe_load(TABLE)
    table[topics] *= 2

    with pytest.raises(Invalid, match="a name occurs twice"):
        parse_catalogue(yaml.safe_dump(table))


def test_group_name_has_the_operator_id_in_lowercase_hex() -> None:
    assert group_name("performer", OperatorId(b"\xab" * 20)) == "performer." + "ab" * 20


def test_group_name_rejects_an_invalid_operator_id() -> None:
    with pytest.raises(Invalid):
        group_name("performer", OperatorId(b"\xab"))


def test_error_for_missing_topics_lists_their_plain_names() -> None:
    assert "topics=['attestations.v1', 'own.dlq.v1']" in str(unknown_topics(["own.dlq.v1", Topic.ATTESTATIONS]))
