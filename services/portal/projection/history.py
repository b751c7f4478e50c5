"""Reads stored chain events in chain order, leaving out those that a reorg retracted."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from sqlalchemy import ColumnElement, RowMapping, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts
from services.portal.projection.views import Dated
from zarathustra.core.events import SigningKeyRotated
from zarathustra.wire.codec import decode_event


async def read_events(connection: AsyncConnection, chosen: ColumnElement[bool]) -> Sequence[Dated]:
    """Load the stored chain events that match an SQL condition, in chain order, without those that were reorged."""
    return (await group_events(connection, chosen, lambda _row: None)).get(None, [])


async def group_events[K](
    connection: AsyncConnection, chosen: ColumnElement[bool], name: Callable[[RowMapping], K]
) -> Mapping[K, Sequence[Dated]]:
    """Load the unretracted chain events that match a condition, grouped by the key that `name` gives each row."""
    is_event = facts.c.block_number.is_not(None)
    query = select(facts).where(chosen, facts.c.is_live, is_event).order_by(facts.c.block_number, facts.c.log_index)
    groups: dict[K, list[Dated]] = {}
    for row in (await connection.execute(query)).mappings():
        groups.setdefault(name(row), []).append(to_dated(row))
    return groups


def to_dated(row: Mapping[Any, Any]) -> Dated:
    """Decode a stored event row into the event with its block number and time."""
    return Dated(decode_event(row["value"]).fact, row["block_number"], row["time_ms"])


async def read_rotated_keys(connection: AsyncConnection) -> dict[bytes, bytes]:
    """Map each signing address that an operator adopted in a key rotation to that operator's id."""
    rotated = [dated.fact for dated in await read_events(connection, facts.c.type == SigningKeyRotated.__name__)]
    return {fact.signing_key: fact.operator for fact in rotated if isinstance(fact, SigningKeyRotated)}
