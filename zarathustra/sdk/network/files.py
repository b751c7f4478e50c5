"""`NetworkFiles`: downloads from the IPFS endpoints in the network file, and from operators' gateways."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.gateways.downloads import GatewayFetcher
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.tasks import cancel_all
from zarathustra.store.cid import BlockId
from zarathustra.store.fetch import Fetcher

HEAD_START_SECONDS: Final = 2.0  # Kubo does not report a missing file, but searches until the request times out


class NetworkFiles:
    """Downloads and verifies files. The user's `ipfs` endpoints, if any, are asked first, and then the gateways too.

    Downloads raise Invalid if the file itself is invalid or too large, and Retry(UNAVAILABLE) if nobody serves it.
    """

    def __init__(self, ipfs: Fetcher | None, pool: GatewayPool) -> None:
        self._ipfs = ipfs
        self._pool = pool
        self._gateways = GatewayFetcher(pool)

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Download a file by CID."""
        return await self._race(lambda source: source.fetch(cid, max_bytes=max_bytes))

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download one IPFS block."""
        return await self._race(lambda source: source.fetch_block(block_id))

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Prefetch a file into the user's own IPFS node, and return its size."""
        return await self._require_ipfs().prepare(cid, max_bytes=max_bytes)

    async def probe(self) -> None:
        """Check that the user's own IPFS node is up. Raises Retry(UNAVAILABLE) if it is not."""
        await self._require_ipfs().probe()

    def _require_ipfs(self) -> Fetcher:
        if self._ipfs is None:
            raise Invalid(Reason.BAD_SETTING, "the network file has no ipfs_api_url")
        return self._ipfs

    async def _race(self, download: Callable[[Fetcher | GatewayFetcher], Awaitable[bytes]]) -> bytes:
        if self._ipfs is None:
            return await download(self._gateways)
        from_ipfs = asyncio.ensure_future(download(self._ipfs))

        async def ask_gateways() -> bytes:
            await asyncio.wait({from_ipfs}, timeout=HEAD_START_SECONDS)
            if (from_ipfs.done() and not from_ipfs.exception()) or not await self._has_gateways():
                return await from_ipfs
            return await download(self._gateways)

        tasks = [from_ipfs, asyncio.create_task(ask_gateways())]
        try:
            for finished in asyncio.as_completed(tasks):
                try:
                    return await finished
                except Retry:
                    continue
            return await tasks[-1]  # raises the gateways' error, or that of IPFS if there are none
        finally:
            await cancel_all(tasks)

    async def _has_gateways(self) -> bool:
        try:
            return bool((await self._pool.fetch_directory()).peers)
        except Retry:
            return False
