"""Maintains the two flags by which leaderboards filter submissions: `is_copy` and `is_best`.

Setting them when events arrive lets a leaderboard page read its rows straight from an index.
"""

from collections.abc import Collection
from typing import NamedTuple

from sqlalchemy import and_, case, func, or_, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import submissions
from zarathustra.core.outcomes import Outcome


class Touched(NamedTuple):
    """The project, model and contributor of a submission that changed, and whose ranking must be recomputed."""

    project_id: int
    parameters_cid: str | None
    contributor: str


async def update_ranking(connection: AsyncConnection, touched: Collection[Touched]) -> None:
    """Recompute `is_copy` and `is_best` for all submissions that share a model or contributor with a changed one."""
    for project_id in {one.project_id for one in touched}:
        theirs = [one for one in touched if one.project_id == project_id]
        affected = await _mark_copies(connection, project_id, {one.parameters_cid for one in theirs})
        await _mark_best(connection, project_id, affected | {one.contributor for one in theirs})


async def _mark_copies(connection: AsyncConnection, project_id: int, cids: set[str | None]) -> set[str]:
    """Mark resubmissions of the same model as copies, except the winning or else the earliest submission.

    Returns the contributors whose flags changed.
    """
    model, in_project = submissions.c.parameters_cid, submissions.c.project_id == project_id
    marked = func.sum(case((submissions.c.is_copy, 1), else_=0))
    repeated = (
        select(model).where(in_project, model.in_(cids)).group_by(model).having(or_(func.count() > 1, marked > 0))
    )
    affected: set[str] = set()
    for cid in (await connection.scalars(repeated)).all():
        is_same = and_(in_project, model == cid)
        order = (case((submissions.c.status == Outcome.IMPROVED.name, 0), else_=1), submissions.c.index)
        original = await connection.scalar(select(submissions.c.index).where(is_same).order_by(*order).limit(1))
        is_wrong = and_(is_same, submissions.c.is_copy == (submissions.c.index == original))
        affected.update(await connection.scalars(select(submissions.c.contributor).where(is_wrong)))
        await connection.execute(update(submissions).where(is_wrong).values(is_copy=~submissions.c.is_copy))
    return affected


async def _mark_best(connection: AsyncConnection, project_id: int, contributors: set[str]) -> None:
    """Set the `is_best` flag on the highest-scoring submission of each of these contributors.

    The owner's baseline model is flagged separately, because it has its own row on the leaderboard.
    """
    column = submissions.c
    query = select(column.index, column.contributor, column.score, column.is_copy, column.is_overturned, column.is_best)
    is_theirs = and_(column.project_id == project_id, column.contributor.in_(contributors))
    rows = (await connection.execute(query.where(is_theirs))).mappings().all()
    valid = [row for row in rows if row["score"] is not None and not row["is_copy"] and not row["is_overturned"]]
    worst_first = sorted(valid, key=lambda row: (row["score"], -row["index"]))
    best = {(row["contributor"], row["index"] == 0): row["index"] for row in worst_first}
    if changed := set(best.values()) ^ {row["index"] for row in rows if row["is_best"]}:
        is_changed = and_(column.project_id == project_id, column.index.in_(changed))
        await connection.execute(update(submissions).where(is_changed).values(is_best=~column.is_best))
