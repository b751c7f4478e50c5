"""Routes of the consumer loop: the handler for each topic, and which of its records must stay in order."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from zarathustra.bus.records import Delivery, Record
from zarathustra.bus.topics import group_topics

Handler = Callable[[Delivery], Awaitable[Sequence[Record]]]
Lane = Callable[[Delivery], bytes | None]


def lane_by_key(delivery: Delivery) -> bytes | None:
    """Return a record's ordering key (its lane), so that records with equal Kafka keys are handled in order.

    A retraction after a reorg is therefore handled after the event that it retracts.
    """
    return delivery.record.key


def no_lane(delivery: Delivery) -> bytes | None:
    """Give a record no ordering key (lane), so that it is handled concurrently with all others."""
    return None


@dataclass(frozen=True)
class Route:
    """The handler and ordering rule for one topic.

    `lane` returns the key by which a record is ordered, or None for no order, and must not raise. `has_foreign_writers`
    marks a topic that other operators write. Invalid records on it are dead-lettered but never stop the loop, since one
    operator could otherwise stop all the others.
    """

    handle: Handler
    lane: Lane = lane_by_key
    has_foreign_writers: bool = False


Routes = Mapping[str, Handler | Route]
"""Handlers or routes by topic."""


def as_route(handler: Handler | Route) -> Route:
    """Wrap a plain handler function in a `Route` with the default options. A `Route` is returned unchanged."""
    return handler if isinstance(handler, Route) else Route(handler)


def list_topics(topics: Iterable[str], group: str) -> list[str]:
    """Return the topics that the loop's consumer subscribes to: those of the handlers and the group's retry topic."""
    return [*topics, group_topics(group).retry]
