"""Reads artefacts from the operator's own store, and has the operator's own gateway fetch the missing ones.

The peers are not in a `Fetcher`'s list: there, one dead peer would mean that no file is ever absent. The gateway
asks them all at once, and decides on absence by stake.
"""

import asyncio
import json
from contextlib import suppress
from typing import Final, Self

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.downloader import read_blocks
from zarathustra.store.endpoints import parse_base_url
from zarathustra.store.node import BlockStore
from zarathustra.store.port import ArtefactSource
from zarathustra.store.pulls import PULLS_PATH, PullState
from zarathustra.store.unixfs import CHUNK_BYTES, FileReader
from zarathustra.system.http_client import HttpClient, HttpError, Timeouts

MAX_ANSWER_BYTES: Final = 4_096
ANSWER_SECONDS: Final = 30.0
MAX_VERIFIED: Final = 1_024  # anybody can submit files; a forgotten one is read again
TOTAL_SECONDS: Final = 120.0  # per call; the gateway's transfer goes on if the caller asks again


class OwnGateway:
    """Implements `ArtefactSource` for an operator with a gateway. Open it with `async with`.

    `fallback` reads the IPFS gateways in the service's own settings. A file is absent only if they lack it too.
    """

    def __init__(self, url: str, store: BlockStore, *, fallback: ArtefactSource | None = None) -> None:
        parse_base_url(url)
        self._url = url.rstrip("/")
        self._store = store
        self._fallback = fallback
        self._verified_sizes = BoundedDict[tuple[BlockId, int], int](MAX_VERIFIED)  # by file and size limit
        self._http = HttpClient(Timeouts(total=ANSWER_SECONDS), guard=None)

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.__aexit__()

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Return a file. Raises Invalid if it is invalid or too large, and Retry(UNAVAILABLE) if it does not arrive."""
        return (await self._read(parse_cid(cid), max_bytes, keeps_content=True)).content()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Get a file into our store without keeping it in memory, and return its size.

        A large file that was valid before is not read again while it is pinned, because the store then keeps it whole.
        """
        root = parse_cid(cid)
        size = self._verified_sizes.get((root, max_bytes))
        if size is not None and root in await self._store.fetch_pins(root):
            return size
        size = (await self._read(root, max_bytes, keeps_content=False)).size
        if size > CHUNK_BYTES:
            self._verified_sizes[root, max_bytes] = size
        return size

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Return a block of a file that is in our store. Raises Retry(UNAVAILABLE) if it is not."""
        block = await self._store.find_block(block_id)
        if block is None:
            raise Retry(Reason.UNAVAILABLE, "block is not in the store", cid=block_id.cid)
        return block

    async def probe(self) -> None:
        """Raise Retry(GATEWAY_FAILED) unless the gateway's private port responds."""
        with suppress(HttpError):
            if (await self._http.request("GET", f"{self._url}/livez", max_bytes=MAX_ANSWER_BYTES)).is_success:
                return
        raise Retry(Reason.GATEWAY_FAILED, "our gateway does not respond: GATEWAY_URL must be its private port")

    async def _read(self, root: BlockId, max_bytes: int, *, keeps_content: bool) -> FileReader:
        reader = FileReader(root, max_bytes=max_bytes, keeps_content=keeps_content, checks_hashes=False)
        if await read_blocks(reader, self._store.find_block):
            return reader
        state = await self._pull(root, max_bytes)
        # Also after a failure: the blocks that have arrived may prove that the file is invalid.
        if await read_blocks(reader, self._store.find_block):
            return reader
        is_absent = state is PullState.ABSENT
        if self._fallback is not None:
            try:
                await self._fallback.prepare(root.cid, max_bytes=max_bytes)
            except Retry as error:
                is_absent = is_absent and error.details.get("is_absent") is True
            else:
                is_absent = False
                if await read_blocks(reader, self._store.find_block):
                    return reader
        message = _MESSAGES.get(state, "our gateway cannot get the file now")
        raise Retry(Reason.UNAVAILABLE, message, cid=root.cid, is_absent=is_absent)

    async def _pull(self, root: BlockId, max_bytes: int) -> PullState | None:
        """Wait for the gateway's transfer of a file. Return None if the gateway does not respond."""
        url, loop = f"{self._url}{PULLS_PATH}/{root.cid}?max_bytes={max_bytes}", asyncio.get_running_loop()
        state, until = PullState.PENDING, loop.time() + TOTAL_SECONDS
        try:
            while state is PullState.PENDING and loop.time() < until:
                response = await self._http.request("POST", url, max_bytes=MAX_ANSWER_BYTES)
                if not response.is_success:
                    return None
                state = PullState(json.loads(response.body)["state"])
        except (HttpError, ValueError, KeyError, TypeError):
            return None
        return state


_MESSAGES: Final = {
    None: "our gateway does not respond",
    PullState.ABSENT: "no gateway delivers the file",
    PullState.PENDING: "the file is still arriving",
    PullState.STORED: "our gateway has stored the file elsewhere: it must have the same IPFS_API_URL as this service",
}
