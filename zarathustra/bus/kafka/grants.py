"""Derives the Kafka ACLs and quotas of each service and operator from the topic catalogue.

Without ACLs, anyone who can reach the brokers can write to other members' topics and move their offsets. Services
verify every record themselves, so such an attack costs time but not money.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from zarathustra.bus.topics import TopicCatalogue, group_name, group_topics, lease_name
from zarathustra.core.types import OperatorId

# The services that an operator runs, with their consumer groups. The aggregator posts in a group of its own.
OPERATOR_SERVICES: Final = {
    "performer": ("performer",),
    "validator": ("validator",),
    "aggregator": ("aggregator", "poster"),
}

# Producer quota per user. A busy operator's services need a fifth of it, and consumers can process twice as much.
SENT_BYTES_A_SECOND: Final = 524_288
READ_BYTES_A_SECOND: Final = 16_777_216  # the brokers' bandwidth is shared
PARTITIONS_A_SECOND: Final = 1  # operators rarely create topics, and unlimited partitions would overload the brokers


class Resource(IntEnum):
    """Kafka's ACL resource types."""

    TOPIC = 2
    GROUP = 3
    TRANSACTIONAL_ID = 5


class Pattern(IntEnum):
    """Kafka's ACL pattern types: an exact name or a prefix."""

    LITERAL = 3
    PREFIXED = 4


class Operation(IntEnum):
    """Kafka's ACL operations. Read and Write imply Describe."""

    READ = 3
    WRITE = 4
    CREATE = 5


@dataclass(frozen=True, order=True)
class Grant:
    """One Kafka ACL entry: an operation that is allowed on a resource."""

    resource: Resource
    name: str
    pattern: Pattern
    operation: Operation


def list_operator_groups(operator: OperatorId) -> list[str]:
    """Return the consumer groups of all services of one operator."""
    return [group_name(group, operator) for groups in OPERATOR_SERVICES.values() for group in groups]


def list_operator_topics(catalogue: TopicCatalogue, operator: OperatorId) -> list[str]:
    """Return the topics that must exist before an operator's services start: the shared and the per-group ones."""
    grants = plan_operator_grants(catalogue, operator)
    shared = {one.name for one in grants if (one.resource, one.pattern) == (Resource.TOPIC, Pattern.LITERAL)}
    own = {topic for group in list_operator_groups(operator) for topic in group_topics(group)}
    return sorted(shared | own)


def plan_operator_grants(catalogue: TopicCatalogue, operator: OperatorId) -> list[Grant]:
    """Return the ACLs that all services of one operator need, in a fixed order."""
    grants: set[Grant] = set()
    for service, groups in OPERATOR_SERVICES.items():
        grants |= set(plan_service_grants(catalogue, service, [group_name(group, operator) for group in groups]))
    return sorted(grants)


def plan_service_grants(catalogue: TopicCatalogue, service: str, groups: Iterable[str]) -> Sequence[Grant]:
    """Return the ACLs that a service needs for its topics in the catalogue and for its consumer `groups`."""
    grants = {
        _build_topic_grant(topic.name, Operation.READ) for topic in catalogue.topics if service in topic.consumers
    }
    grants |= {
        _build_topic_grant(topic.name, Operation.WRITE) for topic in catalogue.topics if service == topic.producer
    }
    for group in groups:
        for name in (group, lease_name(group)):
            grants.add(Grant(Resource.GROUP, name, Pattern.LITERAL, Operation.READ))
            # For the lease's fenced producer.
            grants.add(Grant(Resource.TRANSACTIONAL_ID, name, Pattern.LITERAL, Operation.WRITE))
        # Covers the retry and dead-letter topics, and the changelog topic that the aggregator creates itself.
        grants |= {Grant(Resource.TOPIC, group, Pattern.PREFIXED, operation) for operation in Operation}
    return sorted(grants)


def format_grant(grant: Grant, user: str) -> str:
    """Format a grant as arguments for Kafka's `kafka-acls` tool."""
    resource = grant.resource.name.lower().replace("_", "-")
    return (
        f"--add --allow-principal User:{user} --operation {grant.operation.name.capitalize()}"
        f" --{resource} {grant.name} --resource-pattern-type {grant.pattern.name.lower()}"
    )


def format_quota(user: str) -> str:
    """Format a user's rate quotas as arguments for Kafka's `kafka-configs` tool."""
    limits = (
        f"producer_byte_rate={SENT_BYTES_A_SECOND}",
        f"consumer_byte_rate={READ_BYTES_A_SECOND}",
        f"controller_mutation_rate={PARTITIONS_A_SECOND}",
    )
    return f"--alter --entity-type users --entity-name {user} --add-config {','.join(limits)}"


def _build_topic_grant(topic: str, operation: Operation) -> Grant:
    return Grant(Resource.TOPIC, topic, Pattern.LITERAL, operation)
