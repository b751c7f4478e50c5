"""The aggregator's changelog topic, to which Faust writes task states and from which it recovers its table."""

from typing import Final

from zarathustra.bus.topics import Cleanup, Profile, ProfileSpec, TopicCatalogue, TopicSpec, group_name
from zarathustra.core.types import OperatorId

SERVICE: Final = "aggregator"
TABLE: Final = "tasks"
CHANGELOG_MAX_BYTES: Final = 1_048_576  # twice the largest state that an attacker can cause


def changelog_topic(operator: OperatorId) -> str:
    """Return the name of the compacted changelog topic of an operator's aggregator."""
    return f"{group_name(SERVICE, operator)}-{TABLE}-changelog"


def changelog_catalogue(operator: OperatorId, layout: ProfileSpec) -> TopicCatalogue:
    """Return a topic catalogue with only the changelog, for `create_topics`. `layout` is that of the source topics."""
    changelog = TopicSpec(
        name=changelog_topic(operator),
        meaning="The operator's aggregator's state of each task; a tombstone deletes it.",
        key="task id",
        facts="AggregationState",
        producer=SERVICE,
        consumers=(SERVICE,),
        cleanup=Cleanup.COMPACT,
        retention_days="kept",
        max_record_bytes=CHANGELOG_MAX_BYTES,
    )
    return TopicCatalogue({Profile.PRODUCTION: layout}, topics=(changelog,), group_topics=())
