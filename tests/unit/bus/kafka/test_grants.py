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


def test_plan_operator_grants__all_services__writes_what_operators_write_and_nothing_else() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    written = {
        grant.name
        for grant in grants
        if (grant.resource, grant.pattern, grant.operation) == (Resource.TOPIC, Pattern.LITERAL, Operation.WRITE)
    }
    assert written == {Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES}


def test_plan_operator_grants__prefixes__all_name_the_operator() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    assert all(OPERATOR.hex() in grant.name for grant in grants if grant.pattern is Pattern.PREFIXED)
    assert all(OPERATOR.hex() in grant.name for grant in grants if grant.resource is Resource.GROUP)


def test_list_operator_groups__all_services__are_those_that_are_granted() -> None:
    grants = plan_operator_grants(load_catalogue(), OPERATOR)
    granted = {grant.name for grant in grants if grant.resource is Resource.GROUP}
    assert set(list_operator_groups(OPERATOR)) <= granted


def test_list_operator_topics__all_services__are_the_network_s_and_those_of_their_groups() -> None:
    shared = {Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES}
    groups = [group_name(service, OPERATOR) for service in ("performer", "validator", "aggregator", "poster")]
    own = {topic for group in groups for topic in group_topics(group)}
    assert list_operator_topics(load_catalogue(), OPERATOR) == sorted(shared | own)


def test_plan_service_grants__validator__has_these_and_no_more() -> None:
    grants = plan_service_grants(load_catalogue(), "validator", ["v"])
    assert {(grant.resource.name, grant.pattern.name, grant.name, grant.operation.name) for grant in grants} == {
        ("TOPIC", "LITERAL", Topic.EVALUATIONS, "READ"),
        *(("TOPIC", "LITERAL", Topic.ATTESTATIONS, operation) for operation in ("READ", "WRITE")),
        *(("TOPIC", "PREFIXED", "v", operation) for operation in ("READ", "WRITE", "CREATE")),
        *(("GROUP", "LITERAL", name, "READ") for name in ("v", "v.lease")),
        *(("TRANSACTIONAL_ID", "LITERAL", name, "WRITE") for name in ("v", "v.lease")),
    }


def test_plan_service_grants__group__may_fence_with_its_own_name_alone() -> None:
    grants = plan_service_grants(load_catalogue(), "indexer", ["indexer.1"])
    fences = [grant for grant in grants if grant.resource is Resource.TRANSACTIONAL_ID]
    assert fences == [
        Grant(Resource.TRANSACTIONAL_ID, name, Pattern.LITERAL, Operation.WRITE)
        for name in ("indexer.1", "indexer.1.lease")
    ]
    assert "--transactional-id indexer.1 " in format_grant(fences[0], "indexer")


def test_format_grant__prefix__is_an_argument_of_kafka_acls() -> None:
    grant = Grant(Resource.TOPIC, "validator.a1", Pattern.PREFIXED, Operation.READ)
    assert format_grant(grant, "alice") == (
        "--add --allow-principal User:alice --operation Read --topic validator.a1 --resource-pattern-type prefixed"
    )
