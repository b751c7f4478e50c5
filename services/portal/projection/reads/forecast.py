"""Estimates when a submission gets its verdict, from the durations of the project's latest evaluations."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from sqlalchemy import and_, case, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts, state
from services.portal.projection.views import to_time
from services.portal.schemas import Forecast
from zarathustra.core.events import SubmissionSettled, TaskOpened

MAX_EVALUATIONS: Final = 50
MIN_EVALUATIONS: Final = 3  # fewer are too few for an estimate


async def read_forecast(connection: AsyncConnection, project_id: int, ahead: int) -> Forecast | None:
    """Estimate the verdict time of a submission with `ahead` others queued before it; None without enough data."""
    times = {
        name: func.max(case((facts.c.type == kind.__name__, facts.c.time_ms))).label(name)
        for name, kind in {"opened": TaskOpened, "settled": SubmissionSettled}.items()
    }
    is_one = and_(
        facts.c.project_id == project_id,
        facts.c.type.in_((TaskOpened.__name__, SubmissionSettled.__name__)),
        facts.c.is_live,
    )
    latest = select(*times.values()).where(is_one).group_by(facts.c.submission_index)
    rows = (
        await connection.execute(latest.order_by(facts.c.submission_index.desc()).limit(MAX_EVALUATIONS + ahead + 1))
    ).all()
    taken = [row.settled - row.opened for row in rows if None not in (row.opened, row.settled)]
    begun = [row.opened for row in rows if row.opened is not None and row.settled is None]
    now_ms = await connection.scalar(select(state.c.block_ms))
    return None if now_ms is None else forecast(taken, ahead, now_ms=now_ms, begun_ms=max(begun, default=now_ms))


def forecast(taken_ms: Sequence[int], ahead: int, *, now_ms: int, begun_ms: int) -> Forecast | None:
    """Estimate when a submission gets its verdict if `ahead` others are evaluated first; None with too little data.

    `taken_ms` holds the durations of recent evaluations, and the current evaluation began at `begun_ms`.
    """
    if len(taken_ms) < MIN_EVALUATIONS:
        return None
    ordered = sorted(taken_ms)

    def estimate_end(each_ms: int) -> datetime:
        return to_time(max(now_ms, begun_ms + (ahead + 1) * each_ms))

    usual_at, slow_at = estimate_end(ordered[len(ordered) // 2]), estimate_end(ordered[len(ordered) * 9 // 10])
    return Forecast(ahead, usual_at, slow_at, len(ordered))
