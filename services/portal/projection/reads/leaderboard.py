"""Queries behind a project's Leaderboard tab, which has one row for each contributor."""

from collections.abc import Iterable, Sequence

import msgspec
from sqlalchemy import and_, exists, func, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import CLAIM_RANKING, USAGE, claims, files, submissions
from services.portal.schemas import Claim, Project, Submission
from zarathustra.formats.model_file import Usage


async def count_entries(connection: AsyncConnection, project_id: int, contributors: Iterable[str]) -> dict[str, int]:
    """Count each contributor's submissions to a project, without the baseline."""
    contributor = submissions.c.contributor
    is_theirs = and_(contributor.in_(contributors), submissions.c.project_id == project_id, submissions.c.index > 0)
    rows = await connection.execute(select(contributor, func.count()).where(is_theirs).group_by(contributor))
    return {row[0]: row[1] for row in rows}


async def read_usages(connection: AsyncConnection, project: Project, shown: Iterable[Submission]) -> dict[int, Usage]:
    """Return the file size and compute cost of the submitted models measured so far, by submission index."""
    if project.ceilings is None:
        return {}
    names = {one.index: f"{project.terms.architecture_cid}/{one.parameters_cid}" for one in shown if one.parameters_cid}
    query = select(files.c.cid, files.c.document).where(files.c.kind == USAGE, files.c.cid.in_(names.values()))
    found = {row.cid: msgspec.json.decode(row.document, type=Usage | None) for row in await connection.execute(query)}
    return {index: usage for index, name in names.items() if (usage := found.get(name))}


async def list_best_claims(connection: AsyncConnection, project_id: int, limit: int) -> Sequence[Claim]:
    """Return each entrant's highest claimed gain that has not failed, in the order in which operators verify them."""
    other = claims.alias()
    is_higher = tuple_(-other.c.gain, other.c.registered_s, other.c.number) < tuple_(
        -claims.c.gain, claims.c.registered_s, claims.c.number
    )
    has_higher = exists().where(
        other.c.author == claims.c.author, other.c.project_id == project_id, ~other.c.has_failed, is_higher
    )
    query = select(claims.c.document).where(claims.c.project_id == project_id, ~claims.c.has_failed, ~has_higher)
    documents = await connection.scalars(query.order_by(*CLAIM_RANKING).limit(limit))
    return [msgspec.json.decode(document, type=Claim) for document in documents]


async def list_failed_claims(connection: AsyncConnection, project_id: int, limit: int) -> Sequence[Claim]:
    """Return the failed claims to have won a competition, ordered by claimed score gain, highest first.

    A claim fails if verification disproves it, if a dispute overturns it, or if its model is never revealed.
    """
    query = select(claims.c.document).where(claims.c.project_id == project_id, claims.c.has_failed)
    documents = await connection.scalars(query.order_by(*CLAIM_RANKING).limit(limit))
    return [msgspec.json.decode(document, type=Claim) for document in documents]
