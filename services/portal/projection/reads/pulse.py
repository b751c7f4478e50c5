"""Network health statistics: how long verdicts take, and when the last one came."""

from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from sqlalchemy import and_, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts, state, submissions
from services.portal.projection.views import to_time
from zarathustra.core.events import TaskOpened, TaskSubmitted
from zarathustra.core.project import SubmissionStatus

MAX_VERDICTS: Final = 100  # only the latest, because the page shows the network's current state


class VerdictStats(NamedTuple):
    """The time of the last verdict, and the median and slow durations of recent ones, by block timestamps."""

    last_at: datetime
    usual_seconds: float
    slow_seconds: float  # the 90th percentile
    verdicts: int


class Progress(NamedTuple):
    """How far the chain and its tasks have come. Times are block timestamps in seconds."""

    tip_s: int | None
    paused_until_s: int
    last_verdict_s: int  # 0 before the first
    oldest_task: tuple[int, int] | None  # the project and the opening time of the oldest open task


async def read_progress(connection: AsyncConnection) -> Progress:
    """Load the times of the newest block, the last verdict and the oldest open task."""
    tip_ms, paused_until_s = (await connection.execute(select(state.c.block_ms, state.c.paused_until))).one()
    verdicts = select(facts.c.time_ms).where(facts.c.type == TaskSubmitted.__name__, facts.c.is_live)
    verdict_ms = await connection.scalar(verdicts.order_by(facts.c.sequence.desc()).limit(1)) or 0
    is_its = and_(facts.c.project_id == submissions.c.project_id, facts.c.submission_index == submissions.c.index)
    opened = select(func.max(facts.c.time_ms)).where(is_its, facts.c.type == TaskOpened.__name__, facts.c.is_live)
    query = select(submissions.c.project_id, opened.scalar_subquery())
    rows = await connection.execute(query.where(submissions.c.status == SubmissionStatus.EVALUATING.name))
    tasks = [(project_id, opened_ms // 1_000) for project_id, opened_ms in rows if opened_ms is not None]
    oldest = min(tasks, key=lambda task: task[1], default=None)
    return Progress(None if tip_ms is None else tip_ms // 1_000, paused_until_s, verdict_ms // 1_000, oldest)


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
