"""Queries behind a competition's two leaderboards, which combine the chain's results with relayers' stored reports."""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

import msgspec
from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import read_events
from services.portal.projection.reads.leaderboard import count_models, list_best_claims, list_failed_claims
from services.portal.projection.reads.queries import Part
from services.portal.projection.standings import ChainResults, build_public_standings, build_standings
from services.portal.projection.tables import facts, relayed, submissions
from services.portal.schemas import Page, Project, PublicStanding, Standing, Submission
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.events import EntrantJoined
from zarathustra.relaying.ranking import rank_board
from zarathustra.relaying.responses import Board, Evidence, Ranking

BOARD_PATH: Final = "projects/{}/leaderboard"
HISTORY_PATH: Final = "projects/{}/history"
RANKING_PATH: Final = "projects/{}/ranking"
REVOKED_PATH: Final = "projects/{}/revocations"
MAX_ENTRANTS: Final = 10_000  # anyone can register a model for any address, for the price of gas
MAX_CLAIMS: Final = 2_000
MAX_DECODED: Final = 32  # cached reports, each up to a few megabytes


async def read_board(connection: AsyncConnection, project_id: int) -> Board | None:
    """Return a competition's public leaderboard, from the first relayer that keeps one."""
    board: Board | None = next(iter(await read_reports(connection, BOARD_PATH.format(project_id), Board)), None)
    if board and (revoked := await read_revoked(connection, project_id)):  # that relayer may not know of them
        return replace(board, rows=rank_board(row for row in board.rows if format_address(row.account) not in revoked))
    return board


async def read_revoked(connection: AsyncConnection, project_id: int) -> set[str]:
    """Return the entrants whose join links the host has replaced. The chain still lists their entries."""
    reports = await read_reports(connection, REVOKED_PATH.format(project_id), list[bytes])
    if not (codes := {code for report in reports for code in report}):
        return set()
    is_join = (facts.c.project_id == project_id) & (facts.c.type == EntrantJoined.__name__)
    joins = [one.fact for one in await read_events(connection, is_join)]
    return {format_address(one.author) for one in joins if isinstance(one, EntrantJoined) and one.code in codes}


async def list_public_standings(connection: AsyncConnection, project: Project) -> list[PublicStanding]:
    """Return the public leaderboard of a competition, followed by its other entrants."""
    board = await read_board(connection, project.project_id)
    models = await _count_valid_entries(connection, project.project_id)
    rows = board.rows if board else ()
    if project.competition and project.competition.slots:  # a relayer could list uninvited accounts
        rows = rank_board(row for row in rows if format_address(row.account) in models)
    return build_public_standings(rows, models)


async def list_standings(connection: AsyncConnection, project: Project) -> list[Standing]:
    """Return the final ranking of a competition. It is empty until claims have opened."""
    number, competition = project.project_id, project.competition
    if competition is None or competition.claims_until is None:
        return []
    is_scored = submissions.c.is_claim & submissions.c.score.is_not(None) & ~submissions.c.is_overturned
    scored = select(submissions.c.document).where(submissions.c.project_id == number, is_scored)
    chain = ChainResults(
        models=await _count_valid_entries(connection, number),
        claims=[
            *await list_best_claims(connection, number, MAX_CLAIMS),
            *await list_failed_claims(connection, number, MAX_CLAIMS),
        ],
        scored=[msgspec.json.decode(one, type=Submission) for one in await connection.scalars(scored)],
        baseline=competition.baseline_test_score,
        are_claims_bounds=project.measure is not None and not project.measure.is_plain_gain,
    )
    board = await read_board(connection, number)
    rankings = await read_reports(connection, RANKING_PATH.format(number), Ranking)
    reports = [row for one in rankings for row in one.rows]
    if project.is_class:  # the ranking is its only result
        reports = [row for row in reports if row.evidence is not Evidence.SELF_REPORTED]
    return build_standings(chain, board.rows if board else (), reports)


async def _count_valid_entries(connection: AsyncConnection, project_id: int) -> dict[str, int]:
    revoked = await read_revoked(connection, project_id)
    counts = await count_models(connection, project_id, MAX_ENTRANTS)
    return {account: count for account, count in counts.items() if account not in revoked}


def paginate[T](rows: Sequence[T], part: Part) -> Page[T]:
    """Return one page of a list whose cursor is an offset. Raises Invalid(BAD_ARGUMENT)."""
    start = get_offset(part)
    end = start + part.limit
    return Page(tuple(rows[start:end]), str(end) if end < len(rows) else None)


def get_offset(part: Part) -> int:
    return max(0, *(part.parse(1) or (0,)))


async def read_reports(connection: AsyncConnection, path: str, kind: Any) -> list[Any]:
    """Return each relayer's stored response for a path, in the order of the settings."""
    query = select(relayed.c.document).where(relayed.c.path == path).order_by(relayed.c.position)
    return [_decode(document, kind) for document in await connection.scalars(query)]


@lru_cache(MAX_DECODED)
def _decode(document: bytes, kind: Any) -> Any:
    return msgspec.msgpack.decode(document, type=kind)
