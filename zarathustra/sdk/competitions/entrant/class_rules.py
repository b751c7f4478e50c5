"""What the rules of a class mean for a student: who reads an entry, whether it can be private, and how it ends."""

import asyncio
from contextlib import suppress
from dataclasses import replace

from zarathustra.core.competition import Stage
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.relaying.codes import Refusal
from zarathustra.sdk.competitions.entrant.positions import Entries, Position
from zarathustra.sdk.competitions.entrant.preferences import Preferences
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import METADATA_SECONDS, fetch_published_metadata


async def require_private_entries(reader: Reader, project_id: ProjectId) -> None:
    """Raise Invalid if a competition has no private entries, and Retry if its rules are not available."""
    if await _fetch_host_grades(reader, project_id):
        raise Refusal.PRIVATE_ENTRY.build_error()


async def is_graded_by_host(reader: Reader, project_id: ProjectId) -> bool:
    """Return whether a project is a class whose host grades it. This is for messages, so an outage counts as no."""
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(METADATA_SECONDS):
            return await _fetch_host_grades(reader, project_id)
    return False


async def _fetch_host_grades(reader: Reader, project_id: ProjectId) -> bool:
    project = await reader.market.fetch_project(project_id)
    return not project.params.max_reward and (await fetch_published_metadata(reader, project)).host_grades


async def fetch_class_position(reader: Reader, entries: Entries, preferences: Preferences) -> Position:
    """Return an account's position in a competition without a prize. The chain alone does not know who is ranked."""
    position, host_grades = entries.position, await is_graded_by_host(reader, entries.project_id)
    counting = set(entries.chosen) or {one.commitment for one in entries.registered}
    private = {one.commitment for one in entries.registered if one.parameters_cid in preferences.private}
    is_private = bool(counting) and counting <= private
    is_left_out_of_ranking = position.stage is Stage.RANKED and is_private
    is_graded_without_ranking = position.stage is Stage.CALLED_OFF and host_grades
    stage = Stage.ENDED if is_left_out_of_ranking or is_graded_without_ranking else position.stage
    return replace(position, stage=stage, host_grades=host_grades, is_private=is_private)
