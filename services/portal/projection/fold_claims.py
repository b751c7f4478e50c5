"""Updates the table of competition claims from contract events. Their number is unbounded, so each has its own row."""

from collections.abc import Iterable, Mapping

import msgspec
from sqlalchemy import and_, delete, func, insert, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.competitions import fold_claim
from services.portal.projection.history import group_events
from services.portal.projection.stages import Row
from services.portal.projection.tables import CLAIM_RANKING, claims, facts
from services.portal.schemas import Claim, Project
from zarathustra.core import events
from zarathustra.core.competition import ClaimStatus


async def refresh_claims(connection: AsyncConnection, rows: Iterable[Row], projects: Mapping[int, Project]) -> None:
    """Rebuild the competition claims that newly stored events, or their retractions after a reorg, refer to."""
    changed = {(row["project_id"], row["claim_number"]) for row in rows if row["claim_number"] is not None}
    if not changed:
        return
    is_theirs = tuple_(facts.c.project_id, facts.c.claim_number).in_(changed)
    seen = await group_events(connection, is_theirs, lambda row: (row["project_id"], row["claim_number"]))
    await connection.execute(delete(claims).where(tuple_(claims.c.project_id, claims.c.number).in_(changed)))
    for (project_id, _number), history in seen.items():
        made = history[0].fact
        if project_id not in projects or not isinstance(made, events.ClaimMade):
            continue
        later = [dated.fact for dated in history[1:]]
        moves = [fact for fact in later if isinstance(fact, events.ClaimMoved)]
        registered_s = await _read_registration_time(connection, moves[-1] if moves else made)
        claim = fold_claim(made, later, bond=projects[project_id].terms.bond, registered_s=registered_s)
        row = {
            "project_id": project_id,
            "number": claim.number,
            "author": claim.author,
            "payer": claim.payer or claim.author,
            "has_failed": claim.status == ClaimStatus.FAILED.name,
            "gain": claim.gain,
            "registered_s": registered_s,
            "document": msgspec.json.encode(claim),
        }
        await connection.execute(insert(claims), row)


async def read_best_claims(connection: AsyncConnection, projects: Iterable[Project]) -> dict[int, Claim]:
    """Return each competition's winning claim or, until there is one, the best claim still in the running."""
    best: dict[int, Claim] = {}
    for project in projects:
        if project.competition is not None and project.competition.claim_count:
            standing = select(claims.c.document).where(claims.c.project_id == project.project_id, ~claims.c.has_failed)
            if document := await connection.scalar(standing.order_by(*CLAIM_RANKING).limit(1)):
                best[project.project_id] = msgspec.json.decode(document, type=Claim)
    return best


async def _read_registration_time(connection: AsyncConnection, made: events.ClaimMade | events.ClaimMoved) -> int:
    """Return when an entry was last registered. An invited entrant can replace it, and choose it again later."""
    is_its = and_(facts.c.account == made.author, facts.c.commitment == made.commitment, facts.c.is_live)
    is_registration = and_(facts.c.project_id == made.project_id, facts.c.type == events.ModelRegistered.__name__)
    return (await connection.scalar(select(func.max(facts.c.time_ms)).where(is_its, is_registration)) or 0) // 1_000
