"""A project's Leaderboard tab, with its full lists of submissions, claims and entries."""

from collections.abc import Sequence
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question
from services.portal.pages.server import PageServer
from services.portal.projection.reads import queries
from services.portal.projection.reads.entries import list_entries, needs_resending
from services.portal.projection.reads.leaderboard import count_entries, list_failed_claims, read_usages
from services.portal.projection.reads.prize_payments import read_prize_payment
from services.portal.projection.reads.queries import Part
from services.portal.projection.reads.standings import (
    get_offset,
    list_public_standings,
    list_standings,
    paginate,
    read_board,
    read_revoked,
)
from services.portal.schemas import Competition, Project, PublicStanding, Standing
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

MAX_FAILED: Final = 10


def build_routes(server: PageServer) -> list[web.RouteDef]:
    pages = {"leaderboard": find_leaders, "submissions": find_submissions, "claims": find_claims}
    handlers = {name: server.show(f"{name}.html", find, has_parts=True) for name, find in pages.items()}
    handlers["leaderboard/public"] = server.show("leaderboard.html", find_public_board, has_parts=True)
    return [web.get(f"/projects/{{project}}/{name}", handler) for name, handler in handlers.items()]


async def find_leaders(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    """Load the data of a project's leaderboard: each contributor's best submission.

    A competition shows its public leaderboard until claims open, and its final ranking from then on.
    """
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.competition is not None:
        is_final = project.competition.claims_until is not None
        return await _load_board(connection, project, project.competition, asked.part, is_final=is_final)
    leaders = await queries.list_leaders(connection, project, asked.part, has_copies=False)
    shown = [row.submission for row in leaders.items]
    return {
        "project": project,
        "leaders": leaders,
        "entries": await count_entries(connection, project.project_id, {one.contributor for one in shown}),
        "usages": await read_usages(connection, project, shown),
    }


async def find_public_board(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    if project.competition is None:
        raise Invalid(Reason.NOT_FOUND, "the project is not a competition, so it has only one leaderboard")
    return await _load_board(connection, project, project.competition, asked.part, is_final=False)


async def _load_board(
    connection: AsyncConnection, project: Project, competition: Competition, part: Part, *, is_final: bool
) -> dict[str, Any]:
    """Load one page of a competition's final ranking or public leaderboard."""
    board = await read_board(connection, project.project_id)
    rows: Sequence[Standing | PublicStanding]
    if is_final:
        rows, baseline = await list_standings(connection, project), competition.baseline_test_score
    else:
        rows = await list_public_standings(connection, project)
        baseline = board.baseline.score if board and board.baseline else None
    ahead = count_ahead(rows, baseline)
    return {
        "project": project,
        "is_final": is_final,
        "payment": await read_prize_payment(connection, project),
        "board": board,
        "rows": paginate(rows, part),
        "scores": {baseline, *(row.score for row in rows)},  # of all pages, which get the same decimals
        "entrants": len(rows),
        "baseline": baseline,
        "baseline_at": None if ahead is None else ahead - get_offset(part),
        "failed": await list_failed_claims(connection, project.project_id, MAX_FAILED) if is_final else (),
        "usages": await read_usages(connection, project, [competition.winner] if competition.winner else []),
    }


def count_ahead(rows: Sequence[Standing | PublicStanding], baseline: int | None) -> int | None:
    """Return the number of rows above the baseline's; None if the baseline has no score."""
    return None if baseline is None else sum(row.score is not None and row.score > baseline for row in rows)


async def find_entries(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    account, board = Address(asked.get_bytes("account", 20)), await read_board(connection, project.project_id)
    address = format_address(account)
    final = await list_standings(connection, project)
    rows: Sequence[Standing | PublicStanding] = final or await list_public_standings(connection, project)
    own = next((row for row in rows if row.account == address), None)
    return {
        "project": project,
        "address": address,
        "payment": await read_prize_payment(connection, project),
        "is_revoked": address in await read_revoked(connection, project.project_id),
        "standing": own,
        "is_final": bool(final),
        "entrants": len(rows),
        "entries": paginate(await list_entries(connection, project, account), asked.part),
        "needs_resending": await needs_resending(connection, project.project_id, account),
        "baseline": board and board.baseline,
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
