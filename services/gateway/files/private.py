"""Gets files from the peers for the operator's own services, and for the gateway's checks of uploads."""

import asyncio
from typing import Final

from aiohttp import web

from services.gateway.files.replication import Replicator
from services.gateway.handlers import is_number
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.downloader import read_blocks
from zarathustra.store.pulls import PULLS_PATH, PullState
from zarathustra.store.unixfs import FileReader

WAIT_SECONDS: Final = 5.0
MAX_PULLS_FOR_UPLOADS: Final = 8  # anybody can cause these, and they must not use up the transfers that tasks need


class OwnFiles:
    """Serves the private route for pulls, and implements `ArtefactReader` for the upload routes."""

    def __init__(self, replicator: Replicator) -> None:
        self._replicator = replicator
        self._slots = asyncio.Semaphore(MAX_PULLS_FOR_UPLOADS)

    def build_routes(self) -> list[web.RouteDef]:
        return [web.post(f"{PULLS_PATH}/{{cid}}", self.on_pull)]

    async def on_pull(self, request: web.Request) -> web.Response:
        """Get a file into the operator's store whatever the budgets, because an open task needs it."""
        root, limit = parse_cid(request.match_info["cid"]), request.query.get("max_bytes", "")
        if not is_number(limit):
            raise Invalid(Reason.BAD_ARGUMENT, "max_bytes is not a number")
        return web.json_response({"state": await self._pull(root, min(int(limit), MAX_ARTEFACT_BYTES))})

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Return a small file from the store or the peers. Raises Invalid if it is invalid, and Retry if missing."""
        root, store = parse_cid(cid), self._replicator.site.inventory.store
        reader = FileReader(root, max_bytes=max_bytes)
        if not await read_blocks(reader, store.find_block) and not self._slots.locked():
            async with self._slots:
                await self._pull(root, max_bytes)
        if not await read_blocks(reader, store.find_block):
            raise Retry(Reason.UNAVAILABLE, "the gateway lacks one of the project's files", cid=root.cid)
        return reader.content()

    async def _pull(self, root: BlockId, max_bytes: int) -> PullState:
        if root in self._replicator.takedown.removed:
            return PullState.UNAVAILABLE
        state = await self._replicator.downloads.pull(root, max_bytes=max_bytes, seconds=WAIT_SECONDS)
        if state is PullState.STORED:
            await self._replicator.note_stored(root)
        if state is PullState.ABSENT and not self._replicator.is_current:
            return PullState.UNAVAILABLE  # the file's holders may have joined in blocks that our RPC node lacks
        if state is PullState.ABSENT and root in self._replicator.takedown.listed:
            return PullState.UNAVAILABLE  # we may have deleted the only copy
        return state
