"""Finds the peers that hold a file, within a fixed number of connections however many files are wanted.

All peers are asked at once, and each has its own connections. A dead or stalling peer therefore delays nothing that
another peer has.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Final, Protocol
from weakref import WeakValueDictionary

from zarathustra.core.errors import Retry
from zarathustra.gateways.client import PeerClient
from zarathustra.gateways.directory import Directory, Peer
from zarathustra.gateways.downloads import PeerSource
from zarathustra.store.block_requests import BlockRequest, BlockSource, Failure, is_absent
from zarathustra.store.cid import BlockId
from zarathustra.store.downloader import Downloader, Miss
from zarathustra.system.loop_clock import get_time
from zarathustra.system.tasks import cancel_all

LOOKUP_SECONDS: Final = 5.0
ROUND_SECONDS: Final = 30.0  # the peers are asked again, because a faster one may have the file by now
SHARED_CONNECTIONS: Final = 128  # for lookups, and as many for blocks; divided equally among the peers
MAX_REQUESTS_TO_PEER: Final = 8  # of each kind
MAX_SUPPLIERS: Final = 4  # peers that deliver, and get the maximum even if their share is smaller
SUPPLIER_SECONDS: Final = 30.0  # after its last block; by then, a supplier's idle connections are closed
MAX_ANSWER_BYTES: Final = 4_096


class PeerList(Protocol):
    """The other gateways. `own_stake` is the stake of this gateway's operators."""

    @property
    def directory(self) -> Directory: ...

    @property
    def client(self) -> PeerClient: ...

    @property
    def own_stake(self) -> int: ...

    @property
    def is_loaded(self) -> bool: ...


class Sources:
    """Everything that files can come from: the peers, and `fallbacks` such as the IPFS network."""

    def __init__(self, peers: PeerList, fallbacks: Sequence[BlockSource] = ()) -> None:
        self.peers = peers
        self.fallbacks = fallbacks
        self._slots = WeakValueDictionary[tuple[str, str, int], asyncio.Semaphore]()
        self._suppliers: dict[str, float] = {}  # by URL: when the peer stops being one

    def get_slots(self, peer: Peer, kind: str) -> asyncio.Semaphore:
        """Return the limit on concurrent requests of one kind to a peer. It lives as long as a request uses it."""
        share = max(1, SHARED_CONNECTIONS // max(1, len(self.peers.directory.peers)))
        is_supplier = kind == "block" and self._suppliers.get(peer.url, 0) > get_time()
        size = MAX_REQUESTS_TO_PEER if is_supplier else min(share, MAX_REQUESTS_TO_PEER)
        return self._slots.setdefault((peer.url, kind, size), asyncio.Semaphore(size))

    def note_delivery(self, peer: Peer) -> None:
        self._suppliers = {url: until for url, until in self._suppliers.items() if until > get_time()}
        if peer.url in self._suppliers or len(self._suppliers) < MAX_SUPPLIERS:
            self._suppliers[peer.url] = get_time() + SUPPLIER_SECONDS


@dataclass(frozen=True)
class _Holder(PeerSource):
    sources: Sources = field(compare=False)

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        async with self.sources.get_slots(self.peer, "block"):
            result = await super().request_block(request)
        if isinstance(result, bytes):
            self.sources.note_delivery(self.peer)
        return result


@dataclass(eq=False)
class _Fallback:
    source: BlockSource
    failure: Failure | None = None  # of its latest finished request

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        result = await self.source.request_block(request)
        self.failure = result if isinstance(result, Failure) else None
        return result


class Search:
    """Asks all peers for one file again and again, and downloads its blocks. Call `close` when it is not needed."""

    def __init__(self, sources: Sources, root: BlockId) -> None:
        self.is_throttled = False  # whether a holder turned away the request for a block that did not arrive
        self._sources = sources
        self._root = root
        self._fallbacks = [_Fallback(source) for source in sources.fallbacks]
        self._downloader = Downloader(self._fallbacks, lambda: self._lookups)
        self._stakes: tuple[int, int] | None = None  # denied and total, in the previous round
        self._start_round()
        self._rounds = asyncio.create_task(self._repeat_rounds())

    @property
    def is_denied(self) -> bool:
        """Whether the latest answers make the file absent, unless it arrives after all."""
        stakes = self._count_stakes() if all(lookup.done() for lookup in self._lookups) else self._stakes
        failures = [fallback.failure for fallback in self._fallbacks if fallback.failure]
        if len(failures) < len(self._fallbacks) and not self._downloader.delivered:
            return False  # a fallback has not answered yet
        return stakes is not None and is_absent(failures, denied_stake=stakes[0], total_stake=stakes[1])

    async def close(self) -> None:
        await cancel_all([self._rounds, *self._lookups])

    async def find_block(self, block_id: BlockId) -> bytes | None:
        """Return a verified block, or None once every source has failed."""
        found = await self._downloader.find_block(block_id)
        if isinstance(found, Miss):
            self.is_throttled |= Failure.THROTTLED in found.failures.values()
            return None
        return found

    async def _repeat_rounds(self) -> None:
        while True:
            await asyncio.gather(*self._lookups)
            await asyncio.sleep(ROUND_SECONDS)
            self._stakes = self._count_stakes()
            self._start_round()

    def _start_round(self) -> None:
        peers = self._sources.peers
        self._own_stake = peers.own_stake if peers.is_loaded else None
        self._lookups = {asyncio.create_task(self._look_up(peer)): peer for peer in peers.directory.peers}

    def _count_stakes(self) -> tuple[int, int] | None:
        if self._own_stake is None:
            return None
        # Operators without a gateway get no uploads and cannot answer, so their stake does not count.
        denied, total = sum(one.result() for one in self._lookups), sum(peer.stake for peer in self._lookups.values())
        return self._own_stake + denied, self._own_stake + total

    async def _look_up(self, peer: Peer) -> int:
        """Ask a peer whether it holds the file, and return its confirmed stake if it says that it does not."""
        client, path = self._sources.peers.client, f"/v1/files/{self._root.cid}"
        with suppress(Retry, TimeoutError):
            async with asyncio.timeout(ROUND_SECONDS) as limit, self._sources.get_slots(peer, "lookup"):
                limit.reschedule(get_time() + LOOKUP_SECONDS)
                confirmed = await client.verify(peer)
                response = await client.request(peer, "GET", path, max_bytes=MAX_ANSWER_BYTES, seconds=LOOKUP_SECONDS)
            if response.is_success:
                self._downloader.add(_Holder(peer, client, self._sources))
            if response.is_not_found or response.status == HTTPStatus.PARTIAL_CONTENT:
                return confirmed.stake
        return 0
