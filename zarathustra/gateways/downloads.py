"""Verified downloads from operators' gateways, which wait out a broken link and resume after a restart."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.gateways.client import PeerClient
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.pool import GatewayPool
from zarathustra.store.block_requests import BlockRequest, BlockSource, Failure, is_absent
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.downloader import BLOCK_SECONDS, TRIAL_SECONDS, Downloader, Miss, read_blocks
from zarathustra.store.fetch import RAW_BLOCK, Fetcher
from zarathustra.store.partial_files import PartialFile
from zarathustra.store.unixfs import FileReader
from zarathustra.system.http_client import RETRY_BACKOFF
from zarathustra.system.loop_clock import get_time
from zarathustra.system.tasks import cancel_all
from zarathustra.telemetry.progress import track_transfer

STALL_SECONDS: Final = 20.0  # longer than a busy gateway queues a request
THROTTLE_SECONDS: Final = 20.0  # the wait for a busy gateway that may not even have the file
OUTAGE_SECONDS: Final = 300.0  # the wait for a source that has delivered a part of the file
ROOT_SECONDS: Final = 120.0  # a first block is small, and a gateway can drip it without having the file
PARALLEL_BLOCKS: Final = 8
MIN_RESUMED_BYTES: Final = 1 << 20  # smaller files are not saved to disk
_TRANSIENT: Final = frozenset({Failure.THROTTLED, Failure.UNREACHABLE, Failure.TIMED_OUT, Failure.REFUSED})


@dataclass(frozen=True)
class PeerSource:
    """Implements `BlockSource` for an operator's gateway."""

    peer: Peer
    client: PeerClient = field(compare=False)

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        path, query, headers = f"/ipfs/{request.block_id.cid}", {"format": "raw"}, {"Accept": RAW_BLOCK}
        send = partial(self.client.request, self.peer, "GET", path, query=query, headers=headers, seconds=BLOCK_SECONDS)
        return await request.send(send, lambda response: response.is_not_found, stall_seconds=STALL_SECONDS)


class GatewayFetcher:
    """Downloads files and blocks from the gateways in a pool. Implements `ArtefactReader` and `BlockReader`.

    The endpoints of `ipfs` are asked first. Unfinished files are saved in the folder `downloads`.
    """

    def __init__(self, pool: GatewayPool, ipfs: Fetcher | None = None, downloads: Path | None = None) -> None:
        self._pool = pool
        self._ipfs = ipfs
        self._downloads = downloads
        self._last_source: BlockSource | None = None

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Download a file. Raises Invalid if it is invalid or too large, and Retry(UNAVAILABLE) if nobody serves it."""
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes, checks_hashes=False)
        saved = self._downloads and PartialFile(self._downloads, root)

        async def find_block(block_id: BlockId) -> bytes:
            block = saved.find_block(block_id) if saved else None
            if block is None:
                block = await download.fetch_block(block_id, ROOT_SECONDS if block_id == root else BLOCK_SECONDS)
                if saved and reader.size >= MIN_RESUMED_BYTES:
                    saved.put_block(block_id, block)
            transfer.update(min(transfer.done + len(block), reader.size), total=reader.size)
            return block

        async with self._open() as download:
            with track_transfer("Downloading") as transfer:
                await read_blocks(reader, find_block, parallel=PARALLEL_BLOCKS, slow_seconds=TRIAL_SECONDS / 2)
        if saved:
            saved.remove()
        return reader.content()

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download and verify one block. Raises Retry(UNAVAILABLE) if nobody serves it."""
        async with self._open() as download:
            return await download.fetch_block(block_id, BLOCK_SECONDS)

    @asynccontextmanager
    async def _open(self) -> AsyncIterator["_Download"]:
        download = _Download(self._pool, self._ipfs, self._last_source)
        try:
            yield download
            self._last_source = next(iter(download.downloader.sources), None)
        finally:
            await cancel_all(download.listing)


class _Download:
    """The sources of one file. The gateways are only read from the chain if the IPFS endpoints do not deliver."""

    def __init__(self, pool: GatewayPool, ipfs: Fetcher | None, favorite: BlockSource | None) -> None:
        self.downloader = Downloader(ipfs.sources if ipfs else (), self._discover)
        self.listing: list[asyncio.Task[None]] = []
        self._pool = pool
        self._ipfs = ipfs
        self._favorite = favorite

    async def fetch_block(self, block_id: BlockId, seconds: float) -> bytes:
        failed_at, delays = None, RETRY_BACKOFF.delays(self._pool.random)
        while isinstance(found := await self.downloader.find_block(block_id, seconds), Miss):
            failed_at = get_time() if failed_at is None else failed_at
            if get_time() - failed_at >= self._choose_patience(found):
                raise await self._explain(block_id, found)
            await asyncio.sleep(max(next(delays), min(found.retry_after, THROTTLE_SECONDS)))
        return found

    def _discover(self) -> list[asyncio.Task[None]]:
        self.listing = self.listing or [asyncio.create_task(self._add_gateways())]
        return self.listing

    async def _add_gateways(self) -> None:
        peers = (await self._pool.fetch_directory()).shuffle_by_stake(self._pool.random)
        sources = (PeerSource(peer, self._pool.client) for peer in peers)
        self.downloader.sources += sorted(sources, key=lambda source: source != self._favorite)

    def _choose_patience(self, miss: Miss) -> float:
        if any(miss.failures.get(source) in _TRANSIENT for source in self.downloader.delivered):
            return OUTAGE_SECONDS
        return THROTTLE_SECONDS if Failure.THROTTLED in miss.failures.values() else 0

    async def _explain(self, block_id: BlockId, miss: Miss) -> Retry:
        await asyncio.gather(*self.listing)  # raises Retry if the chain could not be read
        peers = {source.peer: failure for source, failure in miss.failures.items() if isinstance(source, PeerSource)}
        if not peers and self._ipfs:
            return self._ipfs.explain(block_id, miss)
        if not peers:
            return Retry(Reason.UNAVAILABLE, "no operator has published a gateway", cid=block_id.cid, is_absent=False)
        deniers = [await self._pool.client.verify(peer) for peer in peers if peers[peer] is Failure.NOT_FOUND]
        absent = bool(deniers) and is_absent(
            (failure for source, failure in miss.failures.items() if not isinstance(source, PeerSource)),
            denied_stake=sum(peer.stake for peer in deniers),
            total_stake=sum(peer.stake for peer in peers),
        )
        answers = ", ".join(f"{count} {failure.value}" for failure, count in Counter(peers.values()).most_common())
        message = "no gateway serves the file"
        if self._choose_patience(miss) == OUTAGE_SECONDS:
            message = "the download was interrupted: check the connection and try again"
        return Retry(Reason.UNAVAILABLE, message, cid=block_id.cid, answers=answers, is_absent=absent)
