"""Network health statistics: how long verdicts take, and when the last one came."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from sqlalchemy import and_, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts
from services.portal.projection.views import to_time
from zarathustra.core.events import TaskOpened, TaskSubmitted

MAX_VERDICTS: Final = 100  # only the latest, because the page shows the network's current state


class VerdictStats(NamedTuple):
    """The time of the last verdict, and the median and slow durations of recent ones, by block timestamps."""

    last_at: datetime
    usual_seconds: float
    slow_seconds: float  # the 90th percentile
    verdicts: int


async def read_verdict_stats(connection: AsyncConnection) -> VerdictStats | None:
    """Load the statistics of recent verdicts; None before the network's first verdict."""
    opening = facts.alias()
    is_its = and_(opening.c.task_id == facts.c.task_id, opening.c.type == TaskOpened.__name__, opening.c.is_live)
    opened = select(func.max(opening.c.time_ms)).where(is_its).scalar_subquery()
    query = select(facts.c.time_ms, opened).where(facts.c.type == TaskSubmitted.__name__, facts.c.is_live)
    rows = (await connection.execute(query.order_by(facts.c.sequence.desc()).limit(MAX_VERDICTS))).all()
    taken = sorted((ended - began) / 1_000 for ended, began in rows if began is not None)
    return build_verdict_stats(taken, rows[0][0]) if taken else None


def build_verdict_stats(taken: Sequence[float], last_ms: int) -> VerdictStats:
    """Compute verdict statistics from durations in seconds, which must be sorted in ascending order."""
    return VerdictStats(to_time(last_ms), taken[len(taken) // 2], taken[len(taken) * 9 // 10], len(taken))
