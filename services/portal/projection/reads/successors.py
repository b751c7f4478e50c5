"""Finds the projects that an owner has linked with `project init --after`."""

from typing import Final

from sqlalchemy import or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import read_project, select_projects
from services.portal.projection.tables import IS_SHOWN, projects, submissions
from services.portal.schemas import Project
from zarathustra.chain.market import BASELINE_INDEX

MAX_CANDIDATES: Final = 200  # anyone can publish any number of projects, and each project page reads its owner's


async def list_related(connection: AsyncConnection, project: Project) -> list[Project]:
    """Return a project's predecessor and successors. Other owners' are left out, or anybody could advertise here."""
    predecessor, number = _get_predecessor(project), projects.c.project_id
    owned = select(submissions.c.project_id).where(
        submissions.c.index == BASELINE_INDEX, submissions.c.contributor == project.owner
    )
    query = select_projects().where(
        IS_SHOWN, number.in_(owned), or_(number == predecessor, number > project.project_id)
    )
    rows = await connection.execute(query.order_by(number).limit(MAX_CANDIDATES))
    candidates = map(read_project, rows.mappings())
    return [
        other
        for other in candidates
        if other.project_id == predecessor or _get_predecessor(other) == project.project_id
    ]


def _get_predecessor(project: Project) -> int | None:
    claimed = project.about.predecessor if project.about else None
    return claimed if claimed and claimed < project.project_id else None
