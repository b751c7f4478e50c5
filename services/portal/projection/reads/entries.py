"""Reads one account's entries in a competition, from the chain's events and relayers' stored lists."""

from dataclasses import replace
from typing import Final

from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.entrants import read_latest
from services.portal.projection.history import read_events
from services.portal.projection.reads.standings import HISTORY_PATH, read_board, read_reports, read_revoked
from services.portal.projection.tables import facts
from services.portal.schemas import Project
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.errors import Invalid
from zarathustra.core.events import ClaimMade, ClaimMoved, EntriesChosen, ModelRegistered
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.relaying.history import MAX_TIME, ChainEntries, EntryStatus, ListedEntry, merge_entries
from zarathustra.relaying.responses import History, HistoryRow

MAX_READ: Final = 10_000  # registrations; anyone can make them for any address


async def list_entries(connection: AsyncConnection, project: Project, account: Address) -> tuple[ListedEntry, ...]:
    """Return an account's entries, the newest first. Raises Invalid(NOT_FOUND) if the project is no competition."""
    if project.competition is None:
        raise Invalid(Reason.NOT_FOUND, "the project is not a competition, so it has submissions instead of entries")
    if format_address(account) in await read_revoked(connection, project.project_id):
        return ()
    rows = await _read_rows(connection, project.project_id, account)
    if project.is_class:  # a relayer that is not upgraded still publishes students' notes
        rows = [replace(row, note=None) for row in rows]
    if all(row.public_score is None for row in rows) and (board := await read_board(connection, project.project_id)):
        best = (row for row in board.rows if row.account == account)  # a long history omits inactive accounts
        rows += [HistoryRow(account, None, min(row.uploaded_at, MAX_TIME), row.score) for row in best]
    registered = await _read_registered(connection, project.project_id, account)
    return merge_entries(rows, ChainEntries(registered, await _read_won(connection, project, account)))[::-1]


async def needs_resending(connection: AsyncConnection, project_id: int, account: Address) -> bool:
    """Return whether a relayer could not decrypt one of an account's registered entries."""
    undecrypted = {row.commitment for row in await _read_rows(connection, project_id, account) if row.needs_model}
    return bool(undecrypted) and not undecrypted.isdisjoint(await _read_registered(connection, project_id, account))


async def is_left_with_relayers(connection: AsyncConnection, project: Project, account: Address) -> bool:
    """Return whether relayers have all of an account's entries that count, so that they claim and reveal for it."""
    counting = [one for one in await list_entries(connection, project, account) if one.status is EntryStatus.REGISTERED]
    return bool(counting) and all(one.is_stored for one in counting)


async def _read_rows(connection: AsyncConnection, project_id: int, account: Address) -> list[HistoryRow]:
    histories = await read_reports(connection, HISTORY_PATH.format(project_id), History)
    return [row for history in histories for row in history.rows if row.account == account]


async def _read_registered(connection: AsyncConnection, project_id: int, account: Address) -> dict[bytes, int]:
    is_own = (facts.c.project_id == project_id) & (facts.c.account == account)
    is_registration = (facts.c.type == ModelRegistered.__name__) & facts.c.is_live
    query = select(facts.c.commitment, facts.c.time_ms).where(is_own, is_registration).order_by(facts.c.sequence)
    times = {commitment: time_ms // 1_000 for commitment, time_ms in await connection.execute(query.limit(MAX_READ))}
    choices = await read_latest(connection, EntriesChosen, is_own)
    return {one: time for one, time in times.items() if not choices or one in choices[0].commitments}


async def _read_won(connection: AsyncConnection, project: Project, account: Address) -> dict[bytes, int | None]:
    competition = project.competition
    winner, claim = (competition.winner, competition.best_claim) if competition else (None, None)
    if winner is None or claim is None or winner.contributor != format_address(account):
        return {}
    is_claim = facts.c.type.in_((ClaimMade.__name__, ClaimMoved.__name__)) & (facts.c.project_id == project.project_id)
    events = [one.fact for one in await read_events(connection, is_claim)]
    latest = {one.number: one.commitment for one in events if isinstance(one, ClaimMade | ClaimMoved)}
    return {latest[claim.number]: winner.challenger_score}
