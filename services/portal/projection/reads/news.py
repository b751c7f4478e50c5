"""The entries of the Atom feed: projects that have opened, and new champions."""

from datetime import datetime
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import and_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.search import read_projects
from services.portal.projection.tables import IS_SHOWN, facts, projects, submissions
from services.portal.projection.views import to_time
from services.portal.schemas import Project, Submission
from zarathustra.core.events import ModelImproved, ProjectOpened

MAX_EACH: Final = 25  # of projects and of champions, so that a flood of one cannot displace the other

_LATEST: Final = (
    select(facts.c.project_id, facts.c.time_ms)
    .join_from(facts, projects, facts.c.project_id == projects.c.project_id)
    .where(facts.c.is_live, IS_SHOWN)
    .order_by(facts.c.sequence.desc())
    .limit(MAX_EACH)
)
_OPENINGS: Final = _LATEST.where(facts.c.type == ProjectOpened.__name__)
_IS_WINNER: Final = and_(
    submissions.c.project_id == facts.c.project_id, submissions.c.index == facts.c.submission_index
)
_WINS: Final = (
    _LATEST.add_columns(submissions.c.document)
    .join(submissions, _IS_WINNER)
    .where(facts.c.type == ModelImproved.__name__, ~submissions.c.is_overturned)
)


class NewsItem(NamedTuple):
    """A project's new champion, or its opening if `winner` is None."""

    at: datetime
    project: Project
    winner: Submission | None = None


async def list_news(connection: AsyncConnection) -> list[NewsItem]:
    """Return the latest items, newest first, without hidden projects and overturned wins."""
    openings = (await connection.execute(_OPENINGS)).all()
    wins = (await connection.execute(_WINS)).all()
    mentioned = await read_projects(connection, [row.project_id for row in (*openings, *wins)])
    by_id = {project.project_id: project for project in mentioned}
    items = [
        NewsItem(to_time(row.time_ms), by_id[row.project_id], msgspec.json.decode(row.document, type=Submission))
        for row in wins
        if row.project_id in by_id  # a reorg can come between the queries
    ]
    items += [NewsItem(to_time(row.time_ms), by_id[row.project_id]) for row in openings if row.project_id in by_id]
    return sorted(items, key=lambda item: item.at, reverse=True)
