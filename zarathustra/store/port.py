"""The content store as services use it.

Production uses `fetch.Fetcher` and `writer.Writer`; the simnet and tests use `memory.MemoryStore`.
"""

from typing import Protocol

from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId
from zarathustra.store.pin_names import PinEnd


class ArtefactReader(Protocol):
    """Fetches artefacts by CID, from any node, verified."""

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Return the file that `cid` names, with every block hashed. Never returns bytes of another artefact.

        Raises Invalid(BAD_CID | OVERSIZE | BAD_DAG) when the artefact itself is wrong: every operator gets this, at
        any time. Raises Retry(UNAVAILABLE) when no endpoint serves it now. The fact `is_absent` is true when every
        endpoint answered that it does not have it, or when one serves, but not all of the file in time.
        """
        ...


class ArtefactWriter(Protocol):
    """Keeps artefacts on the operator's own node. Idempotent."""

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        """Store and pin `data`; return the CID computed here. Raises Retry if the node does not answer or agree.

        What is not pinned stays until the node next removes garbage.
        """
        ...

    async def pin(self, cid: Cid | str, *, max_bytes: int = ..., end: PinEnd | None = None) -> None:
        """Keep the file that `cid` names, copying the blocks that the own node lacks. Raises as `fetch`, and Retry.

        Once this returns, the own node can serve the whole file without any other node. `release` removes the pin at
        its latest `end`; never without one, or if somebody else pinned the file. Nodes that tell no names keep it too.
        """
        ...

    async def release(self, head: PinEnd) -> int:
        """Remove the pins that have ended at a chain's head; return how many. Raises Retry."""
        ...

    async def copy(self, cid: Cid | str, *, max_bytes: int = ...) -> None:
        """As `pin`, without the pin: the file stays until the node next removes garbage."""
        ...

    async def validate_room(self, length: int, *, is_pinned: bool = False) -> None:
        """Raise Retry(STORE_FULL) if the node has no room for a file of that length now.

        Kubo takes more than its `StorageMax`. For a file that `is_pinned`, that quota is the limit on every node, and
        only other pins count against it: garbage collection frees the rest.
        """
        ...


class BlockReader(Protocol):
    """Fetches single blocks by id."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Return the block, verified. Raises Retry(UNAVAILABLE) when no node serves it."""
        ...


class ArtefactSource(ArtefactReader, BlockReader, Protocol):
    """Fetches whole artefacts and single blocks, and can wait for a slow artefact without holding it."""

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Let the nodes serve the whole file once, keep nothing of it, and return its size. Raises as `fetch`.

        An IPFS node keeps what it served on its disk: `fetch` then takes as long as this node needs, and no stranger's.
        """
        ...
