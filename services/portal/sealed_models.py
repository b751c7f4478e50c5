"""Opens winners' sealed files for downloads, and tells the wallet script for whom to seal a model."""

import asyncio
import math
from collections.abc import AsyncIterator
from typing import Final

from aiohttp import web

from services.portal.api.endpoints import read_request
from services.portal.projection.database import Database
from services.portal.projection.reads import queries
from services.portal.schemas import Project, Submission
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Roster
from zarathustra.core.types import Bps
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, StreamOpener

CACHE_SECONDS: Final = 10.0  # stops visitors from using up the RPC node's quota
KEY_AWAITED: Final = "this model has just won, and stays encrypted until its key is published"


def require_key(winner: Submission) -> bytes | None:
    """Return the key of a winner's file, or None if that is plain. Raises Retry while the key is awaited."""
    return _require_key(winner.key, is_secret=winner.is_secret)


def require_champion_key(project: Project) -> bytes | None:
    """Do what `require_key` does for a project's champion."""
    return _require_key(project.champion_key, is_secret=project.is_champion_secret)


def _require_key(key: str | None, *, is_secret: bool) -> bytes | None:
    if is_secret:
        raise Retry(Reason.NO_KEY, KEY_AWAITED)
    return None if key is None else bytes.fromhex(key.removeprefix("0x"))


async def open_pieces(pieces: AsyncIterator[bytes], key: bytes, file_size: int) -> tuple[int, AsyncIterator[bytes]]:
    """Return the size and the pieces of the model in a sealed file. A damaged file never yields all of them."""
    head = b""
    while len(head) < min(MAX_OVERHEAD_BYTES, file_size):
        head += await anext(pieces)
    opener = StreamOpener(head, key, file_size)

    async def decrypt() -> AsyncIterator[bytes]:
        held = opener.decrypt(head)
        async for piece in pieces:
            if plain := opener.decrypt(piece):
                yield held
                held = plain
        opener.verify()
        yield held

    return opener.model_size, decrypt()


class RecipientList:
    """The handler of a project's `recipients.json`. It reads the chain on demand."""

    def __init__(self, database: Database, keys: OperatorKeysReader) -> None:
        self._database, self._keys = database, keys
        self._roster: Roster | None = None
        self._expiry = -math.inf
        self._reading = asyncio.Lock()

    def build_route(self) -> web.RouteDef:
        return web.get("/projects/{project}/recipients.json", self.on_list)

    async def on_list(self, request: web.Request) -> web.Response:
        project_id = read_request(request, has_parts=False).get_number("project")
        async with self._database.read() as connection:
            project = await queries.find_project(connection, project_id)
        roster = await self._fetch_roster()
        document = {
            "operatorSet": roster.recipients.set_id,
            "keys": [f"0x{key.hex()}" for key in roster.recipients.keys],
            "hasQuorum": roster.has_quorum(Bps(project.terms.quorum_bps)),
        }
        return web.json_response(document, headers={"Cache-Control": "no-store"})

    async def _fetch_roster(self) -> Roster:
        async with self._reading:
            now = asyncio.get_running_loop().time()
            if self._roster is None or now >= self._expiry:
                self._roster, self._expiry = await self._keys.fetch_roster(), now + CACHE_SECONDS
            return self._roster
