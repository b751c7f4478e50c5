"""Finds the peers that hold a file, and fetches its blocks from whichever source delivers first.

All peers are asked at once, so a dead or stalling peer delays nothing that another peer has.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final, Protocol
from weakref import WeakValueDictionary

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.gateways.client import Response
from zarathustra.gateways.directory import Directory, Peer
from zarathustra.store.cid import BlockId, validate_block
from zarathustra.store.unixfs import MAX_BLOCK_BYTES

LOOKUP_SECONDS: Final = 5.0
BLOCK_SECONDS: Final = 10.0
HEDGE_SECONDS: Final = 2.0  # after each such wait for a block, twice as many sources are asked
MAX_HEDGES: Final = 16
MAX_REQUESTS_TO_PEER: Final = 8  # of each kind, so that a stalling peer holds few sockets and little memory
MAX_ANSWER_BYTES: Final = 4_096

FindBlock = Callable[[BlockId], Awaitable[bytes | None]]
"""Return a block from a source other than a peer, or None if it is not there. Raises Retry if the source is faulty."""


class PeerClient(Protocol):
    """The part of `GatewayClient` that file transfers use."""

    async def verify(self, peer: Peer) -> Peer: ...

    async def request(
        self,
        peer: Peer,
        method: str,
        path: str,
        *,
        max_bytes: int,
        seconds: float,
        query: Mapping[str, str] | None = None,
    ) -> Response: ...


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


@dataclass(frozen=True)
class Sources:
    """Everything that files can come from: the peers, and `fallbacks` such as the IPFS network."""

    peers: PeerList
    fallbacks: Sequence[FindBlock] = ()
    _slots: WeakValueDictionary[tuple[str, str], asyncio.Semaphore] = field(default_factory=WeakValueDictionary)

    def get_slots(self, peer: Peer, kind: str) -> asyncio.Semaphore:
        """Return the limit on concurrent requests of one kind to a peer. It lives as long as a request uses it."""
        return self._slots.setdefault((peer.url, kind), asyncio.Semaphore(MAX_REQUESTS_TO_PEER))


Source = Peer | FindBlock


class Search:
    """One round of asking all peers for a file. Call `close` when it is no longer needed."""

    def __init__(self, sources: Sources, root: BlockId, *, leader: Source | None = None) -> None:
        """Start the lookups. `leader` is the source that delivered last in an earlier round."""
        self._sources = sources
        self.leader = leader
        self._candidates: list[Source] = list(
            dict.fromkeys([leader, *sources.fallbacks] if leader else sources.fallbacks)
        )
        peers = sources.peers
        self._is_doubtful = not peers.is_loaded
        self._denied_stake = peers.own_stake
        # Operators without a gateway get no uploads and cannot answer, so their stake does not count.
        self._total_stake = peers.own_stake + sum(peer.stake for peer in peers.directory.peers)
        self._lookups = {asyncio.create_task(self._look_up(peer, root)) for peer in peers.directory.peers}

    @property
    def is_done(self) -> bool:
        """Whether every peer has answered or timed out."""
        return all(lookup.done() for lookup in self._lookups)

    @property
    def is_denied(self) -> bool:
        """Whether two thirds of the stake said that they lack the file, and no fallback has failed to answer.

        Clients upload to more than a third of the stake, so this cannot happen while their holders are honest.
        """
        return self.is_done and not self._is_doubtful and 3 * self._denied_stake >= 2 * self._total_stake

    async def close(self) -> None:
        await _cancel(self._lookups)

    async def find_block(self, block_id: BlockId) -> bytes | None:
        """Return a verified block, or None once every source has failed. Slow sources are joined by further ones."""
        loop = asyncio.get_running_loop()
        started, tried, requests = loop.time(), set[Source](), dict[asyncio.Task[bytes | None], Source]()
        try:
            while True:
                width = self._count_hedges(loop.time() - started) - len(requests)
                for source in [source for source in self._candidates if source not in tried][: max(0, width)]:
                    tried.add(source)
                    requests[asyncio.create_task(self._request(source, block_id))] = source
                waiting = {*requests, *(lookup for lookup in self._lookups if not lookup.done())}
                if not waiting:
                    return None
                await asyncio.wait(waiting, timeout=HEDGE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
                for request in [request for request in requests if request.done()]:
                    if (block := self._conclude(requests.pop(request), request.result())) is not None:
                        return block
        finally:
            await _cancel(set(requests))

    def _count_hedges(self, seconds: float) -> int:
        first = 1 if self.leader else 1 + len(self._sources.fallbacks)
        return min(MAX_HEDGES, first << min(MAX_HEDGES, int(seconds / HEDGE_SECONDS)))

    def _conclude(self, source: Source, block: bytes | None) -> bytes | None:
        """Ask a source first from now on if it has delivered, and otherwise not again in this round."""
        with suppress(ValueError):  # another block's request has dropped it
            self._candidates.remove(source)
        if block is not None:
            self._candidates.insert(0, source)
            self.leader = source
        return block

    async def _look_up(self, peer: Peer, root: BlockId) -> None:
        client, path = self._sources.peers.client, f"/v1/files/{root.cid}"
        with suppress(Retry, TimeoutError):
            async with asyncio.timeout(LOOKUP_SECONDS), self._sources.get_slots(peer, "lookup"):
                confirmed = await client.verify(peer)
                response = await client.request(peer, "GET", path, max_bytes=MAX_ANSWER_BYTES, seconds=LOOKUP_SECONDS)
            if response.is_success and peer not in self._candidates:
                self._candidates.append(peer)
            is_unknown = response.status == HTTPStatus.NOT_FOUND and response.reason is Reason.NOT_FOUND  # no proxy's
            if is_unknown or response.status == HTTPStatus.PARTIAL_CONTENT:
                self._denied_stake += confirmed.stake

    async def _request(self, source: Source, block_id: BlockId) -> bytes | None:
        if isinstance(source, Peer):
            return await self._request_from_peer(source, block_id)
        try:
            return await source(block_id)
        except Retry:
            self._is_doubtful = True
            return None

    async def _request_from_peer(self, peer: Peer, block_id: BlockId) -> bytes | None:
        client, path = self._sources.peers.client, f"/ipfs/{block_id.cid}"
        try:
            async with self._sources.get_slots(peer, "block"):
                response = await client.request(
                    peer, "GET", path, query={"format": "raw"}, max_bytes=MAX_BLOCK_BYTES, seconds=BLOCK_SECONDS
                )
            validate_block(block_id, response.body)
        except (Retry, Invalid):
            return None
        return response.body


async def _cancel(tasks: "set[asyncio.Task[Any]]") -> None:
    for task in tasks:
        task.cancel()
    for end in await asyncio.gather(*tasks, return_exceptions=True):
        if isinstance(end, Exception):
            raise end  # a bug
