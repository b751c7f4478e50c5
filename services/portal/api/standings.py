"""The API's endpoints for a competition's two leaderboards, and for an entrant's entries."""

from collections.abc import Iterable
from dataclasses import replace
from typing import TypeVar

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.api.spreadsheet import write_ranking
from services.portal.projection.reads.entries import list_entries
from services.portal.projection.reads.queries import find_project
from services.portal.projection.reads.standings import list_public_standings, list_standings, paginate
from services.portal.relayers import Relayers
from services.portal.schemas import Page, Project, PublicStanding, Standing
from zarathustra.core.types import Address
from zarathustra.relaying.history import ListedEntry

Row = TypeVar("Row", Standing, PublicStanding)


def build_standing_endpoints(relayers: Relayers) -> list[Endpoint]:
    """Build the endpoints of the final ranking and the public leaderboard. `relayers` has the display names."""

    def complete(project: Project, rows: Iterable[Row]) -> tuple[Row, ...]:
        return tuple(
            replace(
                row,
                name=relayers.get_name(row.account, in_class=project.is_class),
                members=relayers.get_members(row.account, in_class=project.is_class),
                value=project.to_value(row.score),
            )
            for row in rows
        )

    async def find_entries(connection: AsyncConnection, asked: Question) -> Page[ListedEntry]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_entries(connection, project, Address(asked.get_bytes("account", 20))), asked.part)
        return Page(tuple(_add_values(project, entry) for entry in page.items), page.next)

    async def find_ranking(connection: AsyncConnection, asked: Question) -> Page[Standing]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_standings(connection, project), asked.part)
        return Page(complete(project, page.items), page.next)

    async def find_board(connection: AsyncConnection, asked: Question) -> Page[PublicStanding]:
        project = await find_project(connection, asked.get_number("project"))
        page = paginate(await list_public_standings(connection, project), asked.part)
        return Page(complete(project, page.items), page.next)

    async def find_table(connection: AsyncConnection, asked: Question) -> str:
        project = await find_project(connection, asked.get_number("project"))
        ranking = complete(project, await list_standings(connection, project))
        board = complete(project, await list_public_standings(connection, project))
        return write_ranking(project.measure.name if project.measure else "", ranking, board)

    return [
        Endpoint(
            "projects/{project}/ranking",
            "A competition's entrants by their score on the test set; empty until claims open",
            Page[Standing],
            find_ranking,
        ),
        Endpoint(
            "projects/{project}/ranking.csv",
            "A competition's entrants with their final and public scores, as CSV",
            str,
            find_table,
            content_type="text/csv",
            encode=lambda text: text.encode("utf-8-sig"),  # without the BOM, Excel garbles names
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


def _add_values(project: Project, entry: ListedEntry) -> ListedEntry:
    public, test = map(project.to_value, (entry.public_score, entry.test_score))
    return replace(entry, public_value=public, test_value=test)
