"""A gateway's file side with an in-memory store, chain and peers, for tests in simulated time."""

import asyncio
import json
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from pathlib import Path
from typing import Any

from services.gateway.files.inventory import Inventory
from services.gateway.files.replication import Replicator, Site
from services.gateway.files.sources import Sources
from services.gateway.files.unpaid import UnpaidUploads
from tests.kit.chain.projects import build_params
from tests.kit.simulated_time import now_ms
from zarathustra.core import events
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project_history import History, apply_event, start_history
from zarathustra.core.reasons import Reason
from zarathustra.core.retention import Tier
from zarathustra.core.types import ZERO32, BlockNumber, Cid, Micro, OperatorId, ProjectId, SubmissionIndex, TaskId, Wei
from zarathustra.gateways.client import Response
from zarathustra.gateways.directory import Directory, Peer
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.block_requests import BlockRequest, Failure
from zarathustra.store.cid import BlockId, Codec, parse_cid
from zarathustra.store.dag_pb import parse_node
from zarathustra.store.downloader import FindBlock
from zarathustra.store.unixfs import CHUNK_BYTES, build_file

MIB = 1 << 20
LATENCY_S = 0.05
NOT_FOUND = Response(404, json.dumps({"reason": Reason.NOT_FOUND.code}).encode())
OPEN_UNTIL = BlockNumber(1_000_000)


class MemoryBlocks:
    """An in-memory `BlockStore`."""

    def __init__(self) -> None:
        self.blocks: dict[BlockId, bytes] = {}
        self.pins: dict[BlockId, str] = {}

    def add(self, content: bytes) -> BlockId:
        return build_file(content, self.blocks.__setitem__).block_id

    def has(self, root: BlockId) -> bool:
        return self._list_blocks(root) <= self.blocks.keys()

    def collect_garbage(self) -> None:
        needed = set[BlockId]().union(*map(self._list_blocks, self.pins))
        self.blocks = {block_id: block for block_id, block in self.blocks.items() if block_id in needed}

    async def find_block(self, block_id: BlockId) -> bytes | None:
        return self.blocks.get(block_id)

    async def put_block(self, block_id: BlockId, block: bytes) -> None:
        self.blocks[block_id] = block

    async def fetch_pins(self, root: BlockId | None = None) -> dict[BlockId, str]:
        if root is None:
            return dict(self.pins)
        return {root: self.pins[root]} if root in self.pins else {}

    async def pin(self, root: BlockId, name: str) -> bool:
        if self.has(root):
            self.pins[root] = name
        return self.has(root)

    async def unpin(self, root: BlockId) -> None:
        self.pins.pop(root, None)

    def _list_blocks(self, root: BlockId) -> set[BlockId]:
        links = parse_node(self.blocks[root]).links if root.codec is Codec.DAG_PB and root in self.blocks else ()
        return {root}.union(*(self._list_blocks(link.block_id) for link in links))


class Conduct(Enum):
    HONEST = auto()
    DEAD = auto()  # refuses connections
    SILENT = auto()  # accepts requests, and never responds
    STALLING = auto()  # claims to hold every file, and never sends a block
    LYING = auto()  # claims to hold every file, and sends other bytes
    DRIPPING = auto()  # claims to hold every file, and sends its bytes too slowly to finish a block
    BUSY = auto()  # claims to hold every file, and throttles every request for a block
    PROXY = auto()  # its reverse proxy responds with its own 404 page


@dataclass
class FakePeer:
    """Another operator's gateway. It needs `block_seconds` for each block."""

    conduct: Conduct = Conduct.HONEST
    store: MemoryBlocks = field(default_factory=MemoryBlocks)
    lookup_seconds: float = LATENCY_S
    block_seconds: float = LATENCY_S

    async def respond(self, path: str) -> Response:
        block_id, is_lookup = parse_cid(path.rpartition("/")[2]), path.startswith("/v1/files/")
        if self.conduct is Conduct.DEAD:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway cannot be reached")
        if self.conduct is Conduct.SILENT or (self.conduct in (Conduct.STALLING, Conduct.DRIPPING) and not is_lookup):
            await asyncio.Event().wait()
        if self.conduct is Conduct.BUSY and not is_lookup:
            return Response(429, b"{}")
        if self.conduct is not Conduct.HONEST:
            return Response(404, b"<html>") if self.conduct is Conduct.PROXY else Response(200, b"{}")
        await asyncio.sleep(self.lookup_seconds if is_lookup else self.block_seconds)
        if is_lookup:
            status = 200 if self.store.has(block_id) else 206
            return Response(status, b"{}") if block_id in self.store.blocks else NOT_FOUND
        return Response(200, self.store.blocks[block_id]) if block_id in self.store.blocks else NOT_FOUND

    async def trickle(self, on_bytes: Callable[[int], None]) -> None:
        """Report the bytes of a slow response, until cancelled."""
        while self.conduct in (Conduct.HONEST, Conduct.DRIPPING):
            await asyncio.sleep(0.9)
            on_bytes(1 if self.conduct is Conduct.DRIPPING else int(CHUNK_BYTES / self.block_seconds))


@dataclass(eq=False)
class FakeEndpoint:
    """An IPFS endpoint, which is unreachable if `find_block` raises Retry."""

    find_block: FindBlock

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        with suppress(Retry):
            return await self.find_block(request.block_id) or Failure.NOT_FOUND
        return Failure.UNREACHABLE


class FakePeers:
    """Implements `PeerList` and its client. Every operator has the same stake."""

    own_stake = 1
    is_loaded = True

    def __init__(self, *peers: FakePeer) -> None:
        self._by_url = {f"https://{number}.example": peer for number, peer in enumerate(peers)}
        listed = (Peer(url, {OperatorId(number.to_bytes(20)): Wei(1)}) for number, url in enumerate(self._by_url))
        self.directory = Directory(tuple(listed), Wei(len(peers) + 1))
        self.client = self
        self.requests = 0
        self.connections = Counter[str]()  # the most concurrent requests to each peer
        self._open = Counter[str]()

    async def verify(self, peer: Peer) -> Peer:
        return peer

    async def request(
        self,
        peer: Peer,
        _method: str,
        path: str,
        *,
        seconds: float,
        on_bytes: Callable[[int], None] | None = None,
        **_: object,
    ) -> Response:
        self.requests += 1
        self._open[peer.url] += 1
        self.connections[peer.url] = max(self.connections[peer.url], self._open[peer.url])
        trickling = on_bytes and asyncio.create_task(self._by_url[peer.url].trickle(on_bytes))
        try:
            async with asyncio.timeout(seconds):
                return await self._by_url[peer.url].respond(path)
        except TimeoutError as error:
            raise Retry(Reason.GATEWAY_FAILED, "the gateway did not respond in time") from error
        finally:
            self._open[peer.url] -= 1
            if trickling:
                trickling.cancel()


class FakeCatalog:
    """Implements `Catalog`, and applies the events that a test emits. A fee of 1 is the minimum fee."""

    def __init__(self) -> None:
        self.head = BlockNumber(1)
        self.lag_s = self.unknown = 0
        self.is_down = False
        self.projects: dict[ProjectId, History] = {}

    @property
    def head_time_s(self) -> int:
        return now_ms() // 1_000 - self.lag_s

    async def restore(self) -> None:
        pass

    async def refresh(self) -> bool:
        if self.is_down:
            raise Retry(Reason.RPC_UNREACHABLE, "no node responds")
        return True

    def weigh_fee(self, history: History) -> float:
        return history.params.fee

    def create(self, baseline: BlockId, *, metadata: BlockId | None = None, fee: int = 1, **cids: Cid) -> ProjectId:
        """Create a project whose baseline is not evaluated yet."""
        project_id, metadata_cid = ProjectId(len(self.projects) + 1), metadata.cid if metadata else Cid("")
        params = build_params(parameters_cid=baseline.cid, metadata_cid=metadata_cid, fee=fee, open_until=OPEN_UNTIL)
        self.projects = {**self.projects, project_id: start_history(replace(params, **cids))}  # type: ignore[arg-type]
        return project_id

    def open(self, baseline: BlockId, *, fee: int = 1, is_competition: bool = False, **cids: Cid) -> ProjectId:
        project_id = self.create(baseline, metadata=None, fee=fee, **cids)
        self.settle(project_id, 0)
        self.change(project_id, is_competition=is_competition)
        return project_id

    def reveal(self, project_id: ProjectId, model: BlockId, index: int = 1) -> None:
        self.emit(project_id, events.SubmissionRevealed(project_id, SubmissionIndex(index), model.cid))

    def settle(self, project_id: ProjectId, index: int = 1, *, is_better: bool = False) -> None:
        place, score = (project_id, SubmissionIndex(index)), Micro(0)
        settled = events.SubmissionSettled(*place, TaskId(ZERO32), Outcome.NOT_IMPROVED, score, score, score)
        self.emit(project_id, settled, report="not a CID")
        if is_better:
            self.emit(project_id, events.ModelImproved(*place, score))

    def change(self, project_id: ProjectId, **state: Any) -> None:
        """Set the fields of a history that come from the contracts' state."""
        self.projects = {**self.projects, project_id: replace(self.projects[project_id], **state)}

    def emit(self, project_id: ProjectId, fact: object, *, report: str = "") -> None:
        history = apply_event(self.projects[project_id], fact, self.head, report=report)
        self.projects = {**self.projects, project_id: history}


@asynccontextmanager
async def run_replicator(  # all but three are optional
    store: MemoryBlocks,
    catalog: FakeCatalog,
    peers: FakePeers,
    budgets: Mapping[Tier, int] | None = None,
    *,
    unpaid_bytes: int = 4 * MIB,
    fallbacks: tuple[FindBlock, ...] = (),
    quota: int = 1 << 40,
    denylist: Path | None = None,
    poll_seconds: float = 5,
    clock: BlockClock | None = None,
) -> AsyncIterator[Replicator]:
    """Run a gateway's replicator. Budgets that are not given are 1 GiB."""

    async def validate_room(size: int) -> None:
        if size > quota:
            raise Retry(Reason.STORE_FULL, "node has no room")

    runtime = Runtime("gateway", now_ms=now_ms)
    inventory = Inventory(store, 1, runtime.metrics)
    unpaid = UnpaidUploads(inventory, unpaid_bytes, lambda: now_ms() // 1_000)
    budgets = {**dict.fromkeys(Tier, 1 << 30), **(budgets or {})}
    sources = Sources(peers, [*map(FakeEndpoint, fallbacks)])
    site = Site(catalog, inventory, unpaid, sources, budgets, validate_room, DenylistFile(denylist))
    replicator = Replicator(site, runtime)
    clock = clock or BlockClock(lambda: asyncio.sleep(0, catalog.head), poll_seconds=5)
    running = asyncio.create_task(replicator.run(poll_seconds, clock))
    try:
        await asyncio.sleep(LATENCY_S)
        yield replicator
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running


def make_file(name: object, size: int = 100) -> bytes:
    """Return a file of this size whose blocks all differ."""
    pieces = (f"{name}/{start}".encode().ljust(1 << 16) for start in range(0, size, 1 << 16))
    return b"".join(pieces)[:size]
