"""The API's endpoints for a project's announcements and edits, and for its winner's write-up."""

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.projection.reads.queries import find_project
from services.portal.projection.reads.updates import list_updates
from services.portal.schemas import Page, Update, WriteUp
from services.portal.write_ups import read_write_up
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.denylist import DenylistFile


def build_update_endpoints(denylist: DenylistFile) -> list[Endpoint]:
    async def find_updates(connection: AsyncConnection, asked: Question) -> Page[Update]:
        return await list_updates(connection, await find_project(connection, asked.get_number("project")), asked.part)

    async def find_write_up(connection: AsyncConnection, asked: Question) -> WriteUp:
        found = await read_write_up(connection, await find_project(connection, asked.get_number("project")), denylist)
        if found is None:
            raise Invalid(Reason.NOT_FOUND, "the project has no write-up")
        return found

    return [
        Endpoint(
            "projects/{project}/updates",
            "A project's announcements and edits, the newest first",
            Page[Update],
            find_updates,
        ),
        Endpoint(
            "projects/{project}/write-up", "How a competition was won, in its winner's words", WriteUp, find_write_up
        ),
    ]
