"""Interfaces through which services read and write artefacts.

Production uses `fetch.Fetcher` and `writer.Writer`; the simnet and tests use `memory.MemoryStore`.
"""

from typing import Protocol

from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId
from zarathustra.store.pin_names import PinEnd


class ArtefactReader(Protocol):
    """Downloads artefacts by CID from any node and verifies their hashes."""

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Return the file identified by `cid`, after verifying the hash of every block.

        Raises Invalid(BAD_CID | OVERSIZE | BAD_DAG) if the artefact itself is invalid; every operator always gets the
        same error. Raises Retry(UNAVAILABLE) if no endpoint currently serves it. The error's `is_absent` detail is true
        if every endpoint reported the file missing, or if all of them work and the file only trickles in.
        """
        ...


class ArtefactWriter(Protocol):
    """Stores and pins artefacts on the operator's own IPFS node. All methods are idempotent."""

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        """Store and pin `data`, and return its locally computed CID.

        Raises Retry if the node does not respond or reports a different CID. Unpinned data lasts until the node's next
        garbage collection.
        """
        ...

    async def pin(self, cid: Cid | str, *, max_bytes: int = ..., end: PinEnd | None = None) -> None:
        """Pin a file, first copying any blocks that our own node lacks.

        Raises Invalid if the file itself is invalid or too large, and Retry if it cannot be fetched or stored.

        Afterwards our node can serve the whole file by itself. `end` is the pin's expiry. If a file is pinned several
        times, the latest expiry applies, after which `release` removes the pin. The pin is permanent if it has no
        `end`, if another program pinned the file, or if the node does not report pin names.
        """
        ...

    async def release(self, head: PinEnd) -> int:
        """Remove the pins that have expired at the chain's `head`, and return how many. Raises Retry."""
        ...

    async def copy(self, cid: Cid | str, *, max_bytes: int = ...) -> None:
        """Copy a file to our own node without pinning it, so it lasts until the next garbage collection."""
        ...

    async def validate_room(self, length: int, *, is_pinned: bool = False) -> None:
        """Raise Retry(STORE_FULL) if the node currently has no space for a file of `length` bytes.

        Kubo accepts data beyond its `StorageMax`. For a file that `is_pinned`, we enforce that quota on every kind of
        node, and count only pinned files against it, because garbage collection frees the rest.
        """
        ...


class BlockReader(Protocol):
    """Downloads individual IPFS blocks by id."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download and verify a block. Raises Retry(UNAVAILABLE) if no node serves it."""
        ...


class ArtefactSource(ArtefactReader, BlockReader, Protocol):
    """Downloads artefacts and blocks, and can prefetch a slow artefact without holding it in memory."""

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Prefetch a file into our own IPFS node without keeping it in memory, and return its size.

        The node caches the blocks on disk, so a later `fetch` does not depend on a slow peer. Raises Invalid if the
        file itself is invalid or too large, and Retry(UNAVAILABLE) if no endpoint serves it.
        """
        ...
