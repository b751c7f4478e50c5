"""Tests that the Kafka ACLs for each service and operator are derived from the topic table."""

from zarathustra.bus.kafka.grants import (
    Grant,
    Operation,
    Pattern,
    Resource,
    format_grant,
    list_operator_groups,
    list_operator_topics,
    plan_operator_grants,
    plan_service_grants,
)
from zarathustra.bus.topics import group_name, group_topics, load_catalogue
from zarathustra.core.types import OperatorId, Topic

OPERATOR = OperatorId(b"\xa1" * 20)


def test_operator_can_write_only_evaluations_attestations_and_certificates() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    written = {
        grant.name
        for grant in grants
        if (grant.resource, grant.pattern, grant.operation) == (Resource.TOPIC, Pattern.LITERAL, Operation.WRITE)
    }
    assert written == {Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES}


def test_every_granted_prefix_and_group_contains_the_operator_id() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    assert all(OPERATOR.hex() in grant.name for grant in grants if grant.pattern is Pattern.PREFIXED)
    assert all(OPERATOR.hex() in grant.name for grant in grants if grant.resource is Resource.GROUP)


def test_listed_operator_groups_match_the_granted_ones() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    granted = {grant.name for grant in grants if grant.resource is Resource.GROUP}
    assert set(list_operator_groups(OPERATOR)) <= granted


def test_operator_topics_are_the_shared_topics_plus_its_group_topics() -> None:
    shared = {Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES}
    groups = [group_name(service, OPERATOR) for service in ("performer", "validator", "aggregator", "poster")]
    own = {topic for group in groups for topic in group_topics(group)}
    assert list_operator_topics(load_catalogue(), OPERATOR) == sorted(shared | own)


def test_validator_gets_exactly_the_expected_grants() -> None:
    grants = plan_service_grants(load_catalogue(), "validator", ["v"])
    assert {(grant.resource.name, grant.pattern.name, grant.name, grant.operation.name) for grant in grants} == {
        ("TOPIC", "LITERAL", Topic.EVALUATIONS, "READ"),
        *(("TOPIC", "LITERAL", Topic.ATTESTATIONS, operation) for operation in ("READ", "WRITE")),
        *(("TOPIC", "PREFIXED", "v", operation) for operation in ("READ", "WRITE", "CREATE")),
        *(("GROUP", "LITERAL", name, "READ") for name in ("v", "v.lease")),
        *(("TRANSACTIONAL_ID", "LITERAL", name, "WRITE") for name in ("v", "v.lease")),
    }


def test_group_is_granted_only_its_own_transactional_ids() -> None:
    grants = plan_service_grants(load_catalogue(), "indexer", ["indexer.1"])
    fences = [grant for grant in grants if grant.resource is Resource.TRANSACTIONAL_ID]
    assert fences == [
        Grant(Resource.TRANSACTIONAL_ID, name, Pattern.LITERAL, Operation.WRITE)
        for name in ("indexer.1", "indexer.1.lease")
    ]
    assert "--transactional-id indexer.1 " in format_grant(fences[0], "indexer")


def test_prefix_grant_is_formatted_as_kafka_acls_arguments() -> None:
    grant = Grant(Resource.TOPIC, "validator.a1", Pattern.PREFIXED, Operation.READ)
    assert format_grant(grant, "alice") == (
        "--add --allow-principal User:alice --operation Read --topic validator.a1 --resource-pattern-type prefixed"
    )
