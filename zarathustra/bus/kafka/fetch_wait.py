"""Chooses how long the broker may hold a fetch request that finds no record.

Each request costs the broker and the client CPU time, so an idle consumer should send few. A record ends the wait at
once, but only on a partition that the request names, and aiokafka has a single request in flight to each broker. Its
one fixed `fetch_max_wait_ms` would therefore either waste CPU time, or stall a partition that is resumed.
"""

from typing import Any, Final

from aiokafka import AIOKafkaConsumer

SHORT_WAIT_MS: Final = 500
LONG_WAIT_MS: Final = 3_000  # other requests queue behind a fetch, so this must stay below `probes.PROBE_TIMEOUT_S`


def wait_longer_when_idle(consumer: AIOKafkaConsumer) -> None:
    """Make a started consumer choose the wait of each fetch request. aiokafka has no public hook for this."""
    fetcher = consumer._fetcher
    build_requests = fetcher._get_actions_per_node

    def build_with_wait(assignment: Any) -> Any:
        states = [assignment.state_value(partition) for partition in assignment.tps]
        has_unread_records = bool(fetcher._records)  # their partitions are left out of the request
        is_idle = not has_unread_records and all(map(_is_following, states))
        fetcher._fetch_max_wait_ms = LONG_WAIT_MS if is_idle else SHORT_WAIT_MS
        return build_requests(assignment)

    fetcher._get_actions_per_node = build_with_wait


def _is_following(state: Any) -> bool:
    """Return whether a partition is being fetched, and has had the first response, from which its lag is known."""
    return state.has_valid_position and not state.paused and state.highwater is not None
