"""Queries behind a project's Leaderboard tab, which has one row for each contributor."""

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec
from sqlalchemy import ColumnElement, Select, and_, distinct, exists, func, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.entrants import read_latest
from services.portal.projection.tables import CLAIM_RANKING, USAGE, claims, facts, files, submissions
from services.portal.schemas import Claim, ModelSummary, Project, Submission
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.events import EntriesChosen, ModelRegistered


async def count_entries(connection: AsyncConnection, project_id: int, contributors: Iterable[str]) -> dict[str, int]:
    """Count each contributor's submissions to a project, without the baseline."""
    contributor = submissions.c.contributor
    is_theirs = and_(contributor.in_(contributors), submissions.c.project_id == project_id, submissions.c.index > 0)
    rows = await connection.execute(select(contributor, func.count()).where(is_theirs).group_by(contributor))
    return {row[0]: row[1] for row in rows}


async def read_usages(
    connection: AsyncConnection, project: Project, shown: Iterable[Submission]
) -> dict[int, ModelSummary]:
    """Return the file size and compute cost of the submitted models measured so far, by submission index."""
    if not project.has_usage:
        return {}
    names = {one.index: f"{project.terms.architecture_cid}/{one.parameters_cid}" for one in shown if one.parameters_cid}
    query = select(files.c.cid, files.c.document).where(files.c.kind == USAGE, files.c.cid.in_(names.values()))
    found = {
        row.cid: msgspec.json.decode(row.document, type=ModelSummary | None) for row in await connection.execute(query)
    }
    return {index: usage for index, name in names.items() if (usage := found.get(name))}


async def list_best_claims(connection: AsyncConnection, project_id: int, limit: int) -> Sequence[Claim]:
    """Return each entrant's highest claimed gain that has not failed, in the order in which operators verify them."""
    documents = await connection.scalars(_select_best_claims(project_id).order_by(*CLAIM_RANKING).limit(limit))
    return [msgspec.json.decode(document, type=Claim) for document in documents]


def _select_best_claims(project_id: int) -> Select[Any]:
    other = claims.alias()
    is_higher = tuple_(-other.c.gain, other.c.registered_s, other.c.number) < tuple_(
        -claims.c.gain, claims.c.registered_s, claims.c.number
    )
    has_higher = exists().where(
        other.c.author == claims.c.author, other.c.project_id == project_id, ~other.c.has_failed, is_higher
    )
    return select(claims.c.document).where(claims.c.project_id == project_id, ~claims.c.has_failed, ~has_higher)


async def count_entrants(connection: AsyncConnection, project_id: int) -> int:
    """Count the accounts for which a model was registered in a competition."""
    return await connection.scalar(select(func.count(distinct(facts.c.account))).where(_is_entry(project_id))) or 0


async def count_models(connection: AsyncConnection, project_id: int, limit: int) -> dict[str, int]:
    """Count the registered models of a competition's first `limit` entrants, in the order of their arrival."""
    counted = select(facts.c.account, func.count()).where(_is_entry(project_id)).group_by(facts.c.account)
    rows = await connection.execute(counted.order_by(func.min(facts.c.sequence)).limit(limit))
    choices = await read_latest(connection, EntriesChosen, facts.c.project_id == project_id)
    chosen = {choice.author: len(choice.commitments) for choice in choices}
    return {format_address(account): chosen.get(account, count) for account, count in rows}


def _is_entry(project_id: int) -> ColumnElement[bool]:
    return and_(facts.c.project_id == project_id, facts.c.type == ModelRegistered.__name__, facts.c.is_live)


async def list_failed_claims(connection: AsyncConnection, project_id: int, limit: int) -> Sequence[Claim]:
    """Return the failed claims to have won a competition, ordered by claimed score gain, highest first.

    A claim fails if verification disproves it, if a dispute overturns it, or if its model is never revealed.
    """
    query = select(claims.c.document).where(claims.c.project_id == project_id, claims.c.has_failed)
    documents = await connection.scalars(query.order_by(*CLAIM_RANKING).limit(limit))
    return [msgspec.json.decode(document, type=Claim) for document in documents]
