"""Estimates an operator's unclaimed fees, which the contract computes only when they are claimed."""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from sqlalchemy import and_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import read_events
from services.portal.projection.tables import facts, projects
from services.portal.projection.views import Dated, find_stakes
from services.portal.schemas import Earning, Operator, Project
from zarathustra.chain.contract_releases import Release
from zarathustra.core import events
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.types import ProjectId, SetVersion

FEE_CLAIMS: Final = (events.FeesClaimed.__name__, events.FeesClaimedIn.__name__)
MAX_VERDICTS: Final = 1_000  # only the latest verdicts count; operators claim more often than that

GetRelease = Callable[[ProjectId], Release]


async def estimate_unclaimed(
    connection: AsyncConnection,
    operator: Operator,
    names: frozenset[bytes],
    governance: Iterable[Dated],
    get_release: GetRelease,
) -> tuple[Earning, ...]:
    """Estimate the fees that an operator can claim, by token. `names` are all signing addresses that it has used."""
    cursors = await _read_cursors(connection, names)
    sums = Counter[str]()
    settled = await _read_verdicts(connection)
    stakes = find_stakes(governance, {version for _project_id, version, _verdict in settled})
    terms = await _read_terms(connection, {project_id for project_id, *_ in settled})
    for project_id, version, verdict in settled:
        if verdict.settlement < cursors.get(project_id // PROJECTS_OF_MARKET, 0) or project_id not in terms:
            continue
        staked = stakes.get(version, {})
        token, fee = terms[project_id]
        release = get_release(ProjectId(project_id))
        if verdict.performer in names:
            sums[token] += fee * release.performer_percent // 100
        if verdict.aggregator in names:
            sums[token] += fee * release.poster_percent // 100
        if verdict.bitmap >> operator.slot & 1 and staked:
            own = sum(stake for name, stake in staked.items() if name in names)
            attesters_percent = 100 - release.performer_percent - release.poster_percent
            sums[token] += fee * attesters_percent * own // (100 * sum(staked.values()))
    return tuple(Earning(token, str(amount)) for token, amount in sorted(sums.items()) if amount)


async def _read_cursors(connection: AsyncConnection, names: frozenset[bytes]) -> dict[int, int]:
    """Return, for each market, the number of the first settled task whose fee the operator has not claimed."""
    claims = await read_events(connection, and_(facts.c.operator.in_(names), facts.c.type.in_(FEE_CLAIMS)))
    found = [dated.fact for dated in claims]
    return {
        getattr(fact, "market", 0): fact.up_to
        for fact in found
        if isinstance(fact, events.FeesClaimed | events.FeesClaimedIn)
    }


async def _read_verdicts(connection: AsyncConnection) -> list[tuple[int, SetVersion, events.TaskSubmitted]]:
    """Return the latest verdicts, each with its project id and operator set version."""
    newest = select(facts.c.task_id).where(facts.c.type == events.TaskSubmitted.__name__, facts.c.is_live)
    chosen = newest.order_by(facts.c.sequence.desc()).limit(MAX_VERDICTS)
    seen = await read_events(connection, facts.c.task_id.in_(chosen))
    opened = {dated.fact.task_id: dated.fact for dated in seen if isinstance(dated.fact, events.TaskOpened)}
    verdicts = [dated.fact for dated in seen if isinstance(dated.fact, events.TaskSubmitted)]
    return [
        (opened[one.task_id].project_id, opened[one.task_id].set_version, one)
        for one in verdicts
        if one.task_id in opened
    ]


async def _read_terms(connection: AsyncConnection, numbers: set[int]) -> dict[int, tuple[str, int]]:
    """Return the currency address and the evaluation fee of each of these projects."""
    documents = await connection.scalars(select(projects.c.document).where(projects.c.project_id.in_(numbers)))
    found = [msgspec.json.decode(document, type=Project) for document in documents]
    return {project.project_id: (project.token, int(project.terms.fee)) for project in found}
