"""Finds out from the portal's database whether a continuous project's champion has collapsed."""

import asyncio
from typing import Final

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads import queries
from services.portal.schemas import Project
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Micro
from zarathustra.formats.collapse import Collapse, Verdict, find_collapse, list_champions

MAX_VERDICTS: Final = 1_000  # a flood of submissions must not slow the project's page


async def read_collapse(connection: AsyncConnection, project: Project) -> Collapse | None:
    """Return any collapse. A gate changes the test data, so the scores of its project are not comparable."""
    if project.competition or project.gate or not project.champion_index or project.measure is None:
        return None
    winners = await queries.list_champions(connection, project.project_id)
    recent = await queries.list_scored(connection, project.project_id, MAX_VERDICTS)
    verdicts = {
        Verdict(
            submission.index,
            Micro(submission.champion_score or 0),
            Micro(submission.challenger_score or 0),
            has_won=submission.outcome == Outcome.IMPROVED.name,
            is_overturned=submission.reward_status == "RETURNED",
        )
        for submission in (*winners, *recent)
    }
    collapse = await asyncio.to_thread(find_collapse, list_champions(verdicts), project.measure)
    return collapse if collapse and collapse.champion.index == project.champion_index else None
