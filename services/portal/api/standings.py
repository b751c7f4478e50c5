"""The API's endpoints for a competition's two leaderboards."""

from dataclasses import replace

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.projection.reads.queries import find_project
from services.portal.projection.reads.standings import list_public_standings, list_standings, paginate
from services.portal.relayers import Relayers
from services.portal.schemas import Page, PublicStanding, Standing


def build_standing_endpoints(relayers: Relayers) -> list[Endpoint]:
    """Build the endpoints of the final ranking and the public leaderboard. `relayers` has the display names."""

    async def find_ranking(connection: AsyncConnection, asked: Question) -> Page[Standing]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_standings(connection, project), asked.part)
        return Page(tuple(replace(row, name=relayers.get_name(row.account)) for row in page.items), page.next)

    async def find_board(connection: AsyncConnection, asked: Question) -> Page[PublicStanding]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_public_standings(connection, project), asked.part)
        return Page(tuple(replace(row, name=relayers.get_name(row.account)) for row in page.items), page.next)

    return [
        Endpoint(
            "projects/{project}/ranking",
            "A competition's entrants by their score on the test set; empty until claims open",
            Page[Standing],
            find_ranking,
        ),
        Endpoint(
            "projects/{project}/public-leaderboard",
            "A competition's entrants by their score on the public rows, on which no money depends",
            Page[PublicStanding],
            find_board,
        ),
    ]
