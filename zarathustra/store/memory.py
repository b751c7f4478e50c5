"""In-memory content store for tests and the simulated network. It produces the same CIDs as real IPFS nodes."""

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, parse_cid, validate_block
from zarathustra.store.pin_names import PinEnd, choose_pin_name, has_ended
from zarathustra.store.port import BlockReader
from zarathustra.store.unixfs import LAYOUT_V1, FileReader, Layout, build_file


class MemoryStore:
    """In-memory artefact reader and writer. `pin` copies missing blocks from `source`.

    Passes the conformance suite for the `port` protocols. Not persistent and not for production.
    """

    def __init__(self, source: BlockReader | None = None) -> None:
        self._source = source
        self._blocks: dict[BlockId, bytes] = {}
        self._pins: dict[BlockId, str] = {}  # root block -> pin name

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Assemble a file from the blocks in this store."""
        reader = FileReader(parse_cid(cid), max_bytes=max_bytes)
        while wanted := reader.wanted():
            for block_id in wanted:
                reader.supply(block_id, await self.fetch_block(block_id))
        return reader.content()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Return the file's size."""
        return len(await self.fetch(cid, max_bytes=max_bytes))

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        """Store `data`, pin it unless `is_pinned` is false, and return its CID."""
        return self.add_as(data, LAYOUT_V1, is_pinned=is_pinned)

    async def pin(self, cid: Cid | str, *, max_bytes: int = MAX_ARTEFACT_BYTES, end: PinEnd | None = None) -> None:
        """Copy a file's missing blocks from the source, then pin the file."""
        await self.copy(cid, max_bytes=max_bytes)
        root = parse_cid(cid)
        self._pins[root] = "" if end is None else choose_pin_name(self._pins.get(root), end)

    async def release(self, head: PinEnd) -> int:
        """Remove the pins that have expired by block number `head`, and return how many."""
        ended = [root for root, name in self._pins.items() if has_ended(name, head)]
        for root in ended:
            del self._pins[root]
        return len(ended)

    async def copy(self, cid: Cid | str, *, max_bytes: int = MAX_ARTEFACT_BYTES) -> None:
        """Copy a file's missing blocks from the source without pinning it."""
        reader = FileReader(parse_cid(cid), max_bytes=max_bytes)
        while wanted := reader.wanted():
            for block_id in wanted:
                block = await self._find_block(block_id)
                reader.supply(block_id, block)
                self._blocks[block_id] = block

    async def validate_room(self, length: int, *, is_pinned: bool = False) -> None:
        """Do nothing: the in-memory store has no quota."""

    async def probe(self) -> None:
        """Do nothing: the in-memory store is always reachable."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Return a stored block. This method lets one store act as the `source` of another."""
        try:
            return self._blocks[block_id]
        except KeyError as error:
            raise Retry(Reason.UNAVAILABLE, "block is not here", cid=block_id.cid, is_absent=True) from error

    def add_as(self, data: bytes, layout: Layout, *, is_pinned: bool = True) -> Cid:
        """Store `data` with the given DAG layout. Raises Invalid(OVERSIZE) above the maximum artefact size."""
        if len(data) > MAX_ARTEFACT_BYTES:
            raise Invalid(Reason.OVERSIZE, "larger than any artefact", length=len(data), limit=MAX_ARTEFACT_BYTES)
        built = build_file(data, self.put_block, layout=layout)
        if is_pinned:
            self._pins[built.block_id] = ""
        return built.block_id.cid

    def put_block(self, block_id: BlockId, block: bytes) -> None:
        """Verify and store one block."""
        validate_block(block_id, block)
        self._blocks[block_id] = block

    def forget_everything(self) -> None:
        """Remove all blocks and pins, to simulate a node that lost its data."""
        self._blocks.clear()
        self._pins.clear()

    def is_pinned(self, cid: Cid | str) -> bool:
        return parse_cid(cid) in self._pins

    async def _find_block(self, block_id: BlockId) -> bytes:
        if block_id in self._blocks or self._source is None:
            return await self.fetch_block(block_id)
        return await self._source.fetch_block(block_id)
