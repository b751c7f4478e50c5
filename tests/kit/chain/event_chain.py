"""Fakes for indexer tests: a chain of blocks with events, and a sink whose contents survive simulated crashes."""

from collections.abc import AsyncGenerator, Iterable, Sequence

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.derived import derive_bytes
from zarathustra.chain.events.scan import ScannedSpan, Survey
from zarathustra.core.errors import Retry
from zarathustra.core.events import ChainEvent, ProjectClosed, Retracted
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Block, Checkpoint, Header, TimedRecord
from zarathustra.core.types import ZERO32, BlockHash, BlockNumber, ProjectId

SPAN_LENGTH = 3


def make_header(number: int, branch: str = "a", parent: Header | None = None) -> Header:
    """Build a header whose hash depends on `number` and `branch`. `parent` defaults to the branch's previous block."""
    parent_hash = parent.block_hash if parent else _hash(number - 1, branch)
    return Header(BlockNumber(number), _hash(number, branch), parent_hash, 1_000 + number)


def make_block(header: Header, projects: Iterable[int] = ()) -> Block:
    """Return the block with one event for each project, in order."""
    events = [
        ChainEvent(
            chain_id=DEPLOYMENT.chain_id,
            block_number=header.number,
            block_hash=header.block_hash,
            transaction_hash=ZERO32,
            log_index=index,
            project_id=ProjectId(project),
            fact=ProjectClosed(ProjectId(project)),
        )
        for index, project in enumerate(projects)
    ]
    return Block(header, tuple(events))


class EventChain:
    """A fake chain that can be extended and reorged. Only the newest `unfinalized` blocks may change."""

    def __init__(self, *, unfinalized: int = 5) -> None:
        self.deployment = DEPLOYMENT
        self.blocks = [make_block(make_header(0))]
        self.visible: int | None = None  # the number of blocks that a lagging node shows
        self.names_final = True
        self.unindexed = set[int]()  # blocks that a survey omits
        self._unfinalized = unfinalized
        self._branches = 0
        self._final = 0

    @property
    def final(self) -> int:
        self._final = max(self._final, len(self.blocks) - 1 - self._unfinalized)
        return self._final

    def mine(self, projects: Sequence[int] = ()) -> None:
        """Append a block with one event for each project."""
        tip = self.blocks[-1].header
        self._branches += 1
        self.blocks.append(make_block(make_header(tip.number + 1, f"{self._branches}", tip), projects))

    def reorganise(self, depth: int, replacements: Sequence[Sequence[int]]) -> None:
        """Replace the newest `depth` blocks.

        Each item of `replacements` lists the projects with an event in a block.
        """
        _ = self.final  # record the finalized block first, so that it never moves back
        del self.blocks[len(self.blocks) - depth :]
        for projects in replacements:
            self.mine(projects)

    async def fetch_headers(self, numbers: Sequence[BlockNumber]) -> Sequence[Header]:
        if numbers and max(numbers) >= len(self._shown):
            raise Retry(Reason.RPC_ERROR, "node lacks a block")
        return [self._shown[number].header for number in numbers]

    async def fetch_latest(self) -> Header:
        if not self._shown:
            raise Retry(Reason.RPC_ERROR, "node has no block")
        return self._shown[-1].header

    async def fetch_final(self) -> Header | None:
        return self._shown[min(self.final, len(self._shown) - 1)].header if self.names_final else None

    async def fetch_survey(self, first: BlockNumber, tip: BlockNumber, target: BlockNumber) -> Survey:
        active = {block.header.number for block in self._shown[first : target + 1] if block.events}
        return Survey(*await self.fetch_headers([tip, target]), frozenset(active - self.unindexed))

    async def fetch_blocks(self, headers: Sequence[Header]) -> Sequence[Block]:
        blocks = [self._shown[header.number] for header in headers]
        if [block.header for block in blocks] != list(headers):
            raise Retry(Reason.RPC_ERROR, "unknown block")
        return blocks

    async def scan_final(self, first: BlockNumber, last: BlockNumber) -> AsyncGenerator[ScannedSpan]:
        for start in range(first, last + 1, SPAN_LENGTH):
            blocks = self.blocks[start : min(start + SPAN_LENGTH, last + 1)]
            records = [TimedRecord(event, block.header.timestamp_s) for block in blocks for event in block.events]
            yield ScannedSpan(blocks[-1].header, tuple(records))

    @property
    def _shown(self) -> list[Block]:
        return self.blocks[: self.visible]


class Crash(Exception):  # noqa: N818
    """Simulates a crash of the process."""


class FakeSink:
    """Records published events and checkpoints. With `effects_left` = n, it raises Crash after n more effects."""

    def __init__(self) -> None:
        self.records: list[TimedRecord] = []
        self.checkpoint: Checkpoint | None = None
        self.effects_left: int | None = None
        self.is_reachable = True

    async def publish(self, records: Sequence[TimedRecord]) -> None:
        for timed in records:
            self._count()
            self.records.append(timed)
        self._count()

    async def save(self, checkpoint: Checkpoint) -> None:
        self._count()
        self.checkpoint = checkpoint
        self._count()

    def list_live(self) -> list[ChainEvent]:
        """Return the events that have not been retracted, in chain order, as a consumer would see them."""
        live: dict[tuple[bytes, int], ChainEvent] = {}
        for timed in self.records:
            record = timed.record
            event = record.event if isinstance(record, Retracted) else record
            place = (event.block_hash, event.log_index)
            if isinstance(record, Retracted):
                live.pop(place, None)
            else:
                live[place] = record
        return sorted(live.values(), key=lambda event: (event.block_number, event.log_index))

    def _count(self) -> None:
        if not self.is_reachable:
            raise Retry(Reason.BUS_UNREACHABLE, "send records")
        if self.effects_left is not None:
            self.effects_left -= 1
            if self.effects_left < 0:
                raise Crash


def _hash(number: int, branch: str) -> BlockHash:
    return BlockHash(derive_bytes(32, "block", number, branch))
