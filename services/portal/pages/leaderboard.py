"""A project's Leaderboard tab, with its full lists of submissions and claims."""

from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question
from services.portal.pages.server import PageServer
from services.portal.projection.reads import queries
from services.portal.projection.reads.leaderboard import (
    count_entrants,
    count_entries,
    list_best_claims,
    list_failed_claims,
    list_unranked,
    read_usages,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_FAILED: Final = 10


def build_routes(server: PageServer) -> list[web.RouteDef]:
    pages = {"leaderboard": find_leaders, "submissions": find_submissions, "claims": find_claims}
    return [
        web.get(f"/projects/{{project}}/{name}", server.show(f"{name}.html", find, has_parts=True))
        for name, find in pages.items()
    ]


async def find_leaders(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    """Load the data of a project's leaderboard: each contributor's best submission.

    In a competition, the leaderboard shows each entrant's best claimed score instead, and then all other entrants.
    """
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.competition is not None:
        winner = project.competition.winner
        return {
            "project": project,
            "claims": await list_best_claims(connection, project.project_id, asked.part.limit),
            "failed": await list_failed_claims(connection, project.project_id, MAX_FAILED),
            "unranked": await list_unranked(connection, project.project_id, asked.part.limit),
            "entrants": await count_entrants(connection, project.project_id),
            "usages": await read_usages(connection, project, [winner] if winner else []),
        }
    leaders = await queries.list_leaders(connection, project, asked.part, has_copies=False)
    shown = [row.submission for row in leaders.items]
    return {
        "project": project,
        "leaders": leaders,
        "entries": await count_entries(connection, project.project_id, {one.contributor for one in shown}),
        "usages": await read_usages(connection, project, shown),
    }


async def find_submissions(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    found = await queries.list_submissions(connection, project.project_id, asked.part)
    return {"project": project, "submissions": found, "usages": await read_usages(connection, project, found.items)}


async def find_claims(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.competition is None:
        raise Invalid(Reason.NOT_FOUND, "the project has no hidden test set, so it has no claims")
    return {"project": project, "claims": await queries.list_claims(connection, project.project_id, asked.part)}
