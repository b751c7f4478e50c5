"""Saves the catalog as a pinned file in the store, so that a restart needs neither old logs nor a disk."""

import zlib
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import msgspec

from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.project_history import History
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.store.cid import BlockId
from zarathustra.store.downloader import read_blocks
from zarathustra.store.node import BlockStore
from zarathustra.store.unixfs import FileReader, build_file
from zarathustra.telemetry.log import get_logger

VERSION: Final = 1


@dataclass(frozen=True)
class Checkpoint:
    """All known projects as of block `head`.

    Attributes:
        read_at: The projects whose state a reorg can still change, with the block at which it was read.
        gap: The first block whose logs the node did not deliver, if any. The next start asks for them again.
    """

    head: Header
    projects: dict[ProjectId, History]
    read_at: dict[ProjectId, BlockNumber]
    gap: BlockNumber | None


class Checkpoints:
    """The checkpoints of one deployment. Methods raise Retry if the store is down or full."""

    def __init__(self, store: BlockStore, deployment: Deployment) -> None:
        self._store = store
        self._name = f"zarathustra-catalog/{VERSION}/{deployment.chain_id}/{deployment.attestation_center.hex()}"
        self._roots: set[BlockId] = set()  # a crash during `save` leaves two

    async def load(self) -> Checkpoint | None:
        """Return the latest intact checkpoint, if there is one."""
        self._roots = {root for root, name in (await self._store.fetch_pins()).items() if name == self._name}
        found = [checkpoint for root in self._roots if (checkpoint := await self._read(root))]
        return max(found, key=lambda checkpoint: checkpoint.head.timestamp_s, default=None)

    async def save(self, checkpoint: Checkpoint) -> int:
        """Replace the earlier checkpoints, and return the size of the new one."""
        content, blocks = zlib.compress(msgspec.json.encode(checkpoint), level=1), dict[BlockId, bytes]()
        root = build_file(content, blocks.__setitem__).block_id
        for block_id, block in blocks.items():
            await self._store.put_block(block_id, block)
        self._roots.add(root)
        if not await self._store.pin(root, self._name):
            raise Retry(Reason.UNAVAILABLE, "the store has lost the checkpoint")
        for old in self._roots - {root}:
            await self._store.unpin(old)
        self._roots = {root}
        return len(content)

    async def _read(self, root: BlockId) -> Checkpoint | None:
        reader = FileReader(root, max_bytes=MAX_ARTEFACT_BYTES)
        with suppress(Invalid, zlib.error, msgspec.DecodeError):
            if await read_blocks(reader, self._store.find_block):
                return msgspec.json.decode(zlib.decompress(reader.content()), type=Checkpoint)
        get_logger(component="gateway").warning("Damaged checkpoint ignored", cid=root.cid)
        return None
