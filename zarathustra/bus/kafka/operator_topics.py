"""Creates an operator's own topics, with no more permissions than its services have."""

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics, fetch_layout
from zarathustra.bus.kafka.grants import list_operator_groups
from zarathustra.bus.topics import Profile, TopicCatalogue, load_catalogue
from zarathustra.core.types import OperatorId, Topic


async def create_operator_topics(access: BusAccess, operator: OperatorId) -> list[str]:
    """Create an operator's missing Kafka topics, and return their names.

    They get the partition count and replication of the shared topics. Raises Retry(BUS_UNREACHABLE), and
    Invalid(BAD_SETTING) if the shared attestations topic is missing or an existing topic has another partition count.
    """
    layout = await fetch_layout(access, Topic.ATTESTATIONS)
    own = TopicCatalogue({Profile.PRODUCTION: layout}, topics=(), group_topics=load_catalogue().group_topics)
    return await create_topics(access, profile=Profile.PRODUCTION, groups=list_operator_groups(operator), catalogue=own)
