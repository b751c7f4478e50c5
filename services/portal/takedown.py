"""Applies the denylist to the portal's routes, to the files that it reads, and to its database."""

from collections.abc import Callable
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware
from sqlalchemy import delete, insert, select

from services.portal.projection.database import Database
from services.portal.projection.tables import files, hidden
from zarathustra.core.types import Cid
from zarathustra.runtime.denylist import Denylist, DenylistFile
from zarathustra.store.cid import BlockId
from zarathustra.store.port import ArtefactSource

MAX_DIGITS: Final = 19  # handlers reject a longer project id
OWNERS_PAGE: Final = "/projects/{project}/manage"  # releases the test set, without which the prize is forfeited


class AllowedFiles:
    """An `ArtefactSource` that raises Invalid(TAKEN_DOWN) for a listed file."""

    def __init__(self, source: ArtefactSource, denylist: DenylistFile) -> None:
        self._source = source
        self._denylist = denylist

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        self._denylist.read().validate_file(cid)
        return await self._source.fetch(cid, max_bytes=max_bytes)

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        self._denylist.read().validate_file(cid)
        return await self._source.prepare(cid, max_bytes=max_bytes)

    async def fetch_block(self, block_id: BlockId) -> bytes:
        return await self._source.fetch_block(block_id)


class Takedowns:
    """Hides listed projects, and forgets listed files. Account pages still offer their reveals and refunds."""

    def __init__(self, denylist: DenylistFile, database: Database, clear_previews: Callable[[], None]) -> None:
        self._denylist = denylist
        self._database = database
        self._clear_previews = clear_previews
        self._applied: Denylist | None = None

    async def apply(self) -> bool:
        """Bring the database in line with the list, and return whether the list has changed. Raises Retry."""
        if (denylist := self._denylist.read()) == self._applied:
            return False
        async with self._database.write() as connection:
            await connection.execute(delete(hidden))
            if denylist.projects:
                await connection.execute(insert(hidden), [{"project_id": one} for one in denylist.projects])
            for cid in filter(denylist.has_file, await connection.scalars(select(files.c.cid).distinct())):
                await connection.execute(delete(files).where(files.c.cid == cid))
        self._clear_previews()
        self._applied = denylist
        return True

    def build_middleware(self) -> Middleware:
        @web.middleware
        async def refuse_listed(request: web.Request, handler: Handler) -> web.StreamResponse:
            text, resource = request.match_info.get("project", ""), request.match_info.route.resource
            if text.isdecimal() and len(text) <= MAX_DIGITS and resource and resource.canonical != OWNERS_PAGE:
                self._denylist.read().validate_project(int(text))
            return await handler(request)

        return refuse_listed
