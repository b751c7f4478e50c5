"""Index of the complete files in the operator's store, of the blocks that may be served, and of the gateway's pins.

A pin's name says why the gateway holds the file, so the store is the only state that must survive a restart.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.store.cid import BlockId, Codec
from zarathustra.store.node import BlockStore
from zarathustra.store.pin_names import OURS as EXPIRING
from zarathustra.store.unixfs import Walk
from zarathustra.telemetry.metrics import Metrics

COMPETITION, KEPT = "competition", "kept"  # the labels of the pins of files that the chain names
# A file is charged at least this much, and this much for each further block. Otherwise many tiny blocks would fill the
# disk's inodes and this index without using any budget.
MIN_FILE_BYTES: Final = 4 << 10
MIN_BLOCK_BYTES: Final = 64 << 10
MAX_CACHED_BLOCKS: Final = 100_000  # of files without a pin, which anybody can upload


@dataclass(frozen=True)
class StoredFile:
    """A file whose blocks are all in the store. `footprint` is the number of bytes that it takes from a budget."""

    size: int
    footprint: int
    blocks: frozenset[BlockId]


class Inventory:
    """The gateway's view of its store. Methods that use the store raise Retry if it is down."""

    def __init__(self, store: BlockStore, chain_id: int, metrics: Metrics) -> None:
        self.store = store
        self.files: dict[BlockId, StoredFile] = {}
        self._prefix = f"zarathustra-gateway/{chain_id}/"
        self._pins: dict[BlockId, str] = {}
        self._public: Collection[BlockId] = ()
        self._roots: dict[BlockId, set[BlockId]] = {}  # the files that each block belongs to
        self._unchecked = 0  # blocks that were added since the cached ones were last counted
        self._evicted = metrics.counter("evicted_files", "Files that the gateway stopped keeping.")

    @property
    def labels(self) -> dict[BlockId, str]:
        """The gateway's own pins, each with the part of its name that says why it is there."""
        return {root: name.removeprefix(self._prefix) for root, name in self._pins.items() if self._is_ours(name)}

    def get_label(self, root: BlockId) -> str | None:
        """Return the label of the gateway's own pin of a file, or None if it has none."""
        name = self._pins.get(root, "")
        return name.removeprefix(self._prefix) if self._is_ours(name) else None

    def is_foreign(self, root: BlockId) -> bool:
        """Return whether another program has pinned a file."""
        return root in self._pins and self.get_label(root) is None

    def is_pinned(self, root: BlockId) -> bool:
        return root in self._pins

    def is_public(self, root: BlockId) -> bool:
        return root in self._public

    def publish(self, roots: Collection[BlockId]) -> None:
        """Set the files that may be served: those that the chain names."""
        self._public = roots

    def get_roots(self, block_id: BlockId) -> Collection[BlockId]:
        """Return the complete files that contain a block."""
        return self._roots.get(block_id, ())

    def list_public_roots(self, block_id: BlockId) -> list[BlockId]:
        """Return the complete public files that contain a block. A block of no such file must not be served."""
        return [root for root in self.get_roots(block_id) if root in self._public]

    async def load_pins(self) -> None:
        """Read all pins again, and forget the files whose pins have vanished, as they do when a store is replaced."""
        before = set(self._pins)
        pins = await self.store.fetch_pins()
        for root in before - pins.keys():
            self.forget(root)
        self._pins |= pins

    async def add(self, root: BlockId) -> StoredFile | None:
        """Index a file that is known to be complete, reading only its inner blocks. Return None if it is not valid."""
        if root not in self.files:
            try:
                file = await self._inspect(root)
            except Invalid:
                return None
            if file is None:
                return None
            self._make_room(len(file.blocks))
            self.files[root] = file
            for block_id in file.blocks:
                self._roots.setdefault(block_id, set()).add(root)
        return self.files[root]

    def forget(self, root: BlockId) -> None:
        """Drop a file from the index, because some of its blocks are gone."""
        self._pins.pop(root, None)
        for block_id in file.blocks if (file := self.files.pop(root, None)) else ():
            self._roots[block_id].discard(root)
            if not self._roots[block_id]:
                del self._roots[block_id]

    async def pin(self, root: BlockId, label: str, *, replaces_expiring: bool = True) -> bool:
        """Pin a file under a label, unless another program has pinned it. Return False if it is not complete."""
        name = self._prefix + label
        if self._may_rename(self._pins.get(root), name, replaces_expiring):
            held = (await self.store.fetch_pins(root)).get(root)  # other programs share the store
            if held is None or self._may_rename(held, name, replaces_expiring):
                if not await self.store.pin(root, name):
                    self.forget(root)
                    return False
                held = name
            self._pins[root] = held
        return True

    async def unpin(self, root: BlockId, *, is_forced: bool = False) -> None:
        """Remove the gateway's own pin, and if forced, also that of the operator's performer or validator."""
        name = (await self.store.fetch_pins(root)).get(root, "")
        if self._is_ours(name) or (is_forced and name.startswith(EXPIRING)):
            await self.store.unpin(root)
            self._evicted.inc()
        self._pins.pop(root, None)

    def _may_rename(self, held: str | None, name: str, replaces_expiring: bool) -> bool:
        if held is None:
            return True
        return held != name and (self._is_ours(held) or (replaces_expiring and held.startswith(EXPIRING)))

    def _is_ours(self, name: str) -> bool:
        return name.startswith(self._prefix)

    async def _inspect(self, root: BlockId) -> StoredFile | None:
        walk = Walk(root, max_bytes=MAX_ARTEFACT_BYTES)
        positions, sizes, size = [walk.root], dict[BlockId, int](), 0
        while positions:
            position = positions.pop()
            if position.block_id.codec is Codec.RAW and position.size is not None:
                sizes[position.block_id] = position.size
                continue
            block = await self.store.find_block(position.block_id)
            if block is None:
                return None
            opened = walk.open(position, block)
            size, sizes[position.block_id] = max(size, opened.size), len(block)
            positions += opened.children
        footprint = max(size, sum(sizes.values()), MIN_FILE_BYTES + MIN_BLOCK_BYTES * (len(sizes) - 1))
        return StoredFile(size, footprint, frozenset(sizes))

    def _make_room(self, blocks: int) -> None:
        """Forget the oldest files without a pin, if their blocks take too much memory."""
        self._unchecked += blocks
        if self._unchecked < MAX_CACHED_BLOCKS // 10:  # counting them for every file would take quadratic time
            return
        self._unchecked = 0
        cached = {root: one for root, one in self.files.items() if root not in self._pins}
        excess = sum(len(file.blocks) for file in cached.values()) - MAX_CACHED_BLOCKS
        for root, file in cached.items():
            if excess <= 0:
                break
            excess -= len(file.blocks)
            self.forget(root)
