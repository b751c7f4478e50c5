"""Follows the links that `project init --after` leaves between published projects."""

import asyncio
from contextlib import suppress
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.offers import select_newest_successor
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import find_metadata

SEARCH_SECONDS: Final = 10.0  # timeout: an old project may be followed by thousands of others


async def find_newest_successor(reader: Reader, project_id: ProjectId) -> ProjectId:
    """Return the project from which an owner should continue: its newest successor, or else this one.

    This is only a hint, so a failed search returns the project itself.
    """
    links: dict[int, int | None] = {}
    with suppress(ZarathustraError, TimeoutError):
        async with asyncio.timeout(SEARCH_SECONDS):
            owner = (await reader.market.fetch_stored_project(project_id)).owner
            for later in reversed(await reader.market.fetch_projects_of(owner, after=project_id)):
                with suppress(ZarathustraError):
                    links[later] = await _find_predecessor(reader, later)
    return ProjectId(select_newest_successor(project_id, links))


async def fetch_predecessors(reader: Reader, project_id: ProjectId, *, limit: int) -> list[ProjectId]:
    """Return the project that this one continues, that project's predecessor, and so on."""
    found: list[ProjectId] = []
    with suppress(Invalid):  # an owner can name a project that does not exist
        while len(found) < limit and (earlier := await _find_predecessor(reader, project_id)):
            found.append(project_id := earlier)
    return found


async def _find_predecessor(reader: Reader, project_id: ProjectId) -> ProjectId | None:
    project = await reader.market.fetch_project(project_id)
    published = await find_metadata(reader, project.params.metadata_cid)
    named = published.predecessor if published else None
    return ProjectId(named) if named and named < project_id else None
