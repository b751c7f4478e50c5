"""Reads what an entrant can replace in a competition: its payee and, if it was invited, its chosen entries."""

from sqlalchemy import ColumnElement, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import read_events
from services.portal.projection.tables import facts
from zarathustra.core.events import EntriesChosen, PayeeSet


async def read_latest[F: (EntriesChosen, PayeeSet)](
    connection: AsyncConnection, kind: type[F], condition: ColumnElement[bool]
) -> list[F]:
    """Return the latest event of this kind for each project and account that meet the condition."""
    latest = select(func.max(facts.c.sequence)).where(facts.c.type == kind.__name__, facts.c.is_live, condition)
    is_latest = facts.c.sequence.in_(latest.group_by(facts.c.project_id, facts.c.account).correlate(None))
    return [one.fact for one in await read_events(connection, is_latest) if isinstance(one.fact, kind)]
