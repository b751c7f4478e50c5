"""The API's endpoints for a competition's two leaderboards, and for an entrant's entries."""

from dataclasses import replace
from typing import TypeVar

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.projection.reads.entries import list_entries
from services.portal.projection.reads.queries import find_project
from services.portal.projection.reads.standings import list_public_standings, list_standings, paginate
from services.portal.relayers import Relayers
from services.portal.schemas import Page, PublicStanding, Standing
from zarathustra.core.types import Address
from zarathustra.relaying.history import ListedEntry

Row = TypeVar("Row", Standing, PublicStanding)


def build_standing_endpoints(relayers: Relayers) -> list[Endpoint]:
    """Build the endpoints of the final ranking and the public leaderboard. `relayers` has the display names."""

    def add_names(row: Row) -> Row:
        return replace(row, name=relayers.get_name(row.account), members=relayers.get_members(row.account))

    async def find_entries(connection: AsyncConnection, asked: Question) -> Page[ListedEntry]:
        project = await find_project(connection, asked.get_number("project"))
        return paginate(await list_entries(connection, project, Address(asked.get_bytes("account", 20))), asked.part)

    async def find_ranking(connection: AsyncConnection, asked: Question) -> Page[Standing]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_standings(connection, project), asked.part)
        return Page(tuple(map(add_names, page.items)), page.next)

    async def find_board(connection: AsyncConnection, asked: Question) -> Page[PublicStanding]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_public_standings(connection, project), asked.part)
        return Page(tuple(map(add_names, page.items)), page.next)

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
        Endpoint(
            "projects/{project}/entries/{account}",
            "An account's entries in a competition with their notes and scores, the newest first",
            Page[ListedEntry],
            find_entries,
        ),
    ]
