"""Finds the projects that an owner has linked with `project init --after`.

Other owners' projects are left out, or anybody could advertise on a project's page.
"""

from typing import Final

from sqlalchemy import ColumnElement, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import read_project, select_projects
from services.portal.projection.tables import IS_SHOWN, projects, submissions
from services.portal.schemas import Project
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.offers import MAX_PREDECESSORS, select_newest_successor

# Anyone can publish any number of projects, and each project page reads its owner's.
MAX_CANDIDATES: Final = 200


async def list_predecessors(connection: AsyncConnection, project: Project) -> list[Project]:
    """Return the project that this one continues, that project's predecessor, and so on."""
    found: list[Project] = []
    while project.predecessor and len(found) < MAX_PREDECESSORS:
        earlier = await _list_owned(connection, project.owner, projects.c.project_id == project.predecessor)
        if not earlier:
            break
        found.append(project := earlier[0])
    return found


async def list_successors(connection: AsyncConnection, project: Project) -> list[Project]:
    """Return the projects that continue this one. The last is its newest successor, even if that is an indirect one."""
    later = await _list_owned(connection, project.owner, projects.c.project_id > project.project_id)
    newest = select_newest_successor(project.project_id, {other.project_id: other.predecessor for other in later})
    return [other for other in later if other.predecessor == project.project_id or other.project_id == newest]


async def _list_owned(connection: AsyncConnection, owner: str, condition: ColumnElement[bool]) -> list[Project]:
    owned = select(submissions.c.project_id).where(
        submissions.c.index == BASELINE_INDEX, submissions.c.contributor == owner
    )
    query = select_projects().where(IS_SHOWN, projects.c.project_id.in_(owned), condition)
    rows = await connection.execute(query.order_by(projects.c.project_id).limit(MAX_CANDIDATES))
    return list(map(read_project, rows.mappings()))
