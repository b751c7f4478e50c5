"""In-memory cache of the large files of recent evaluations, which callers can then name by CID instead of sending.

The service computes every CID itself, so a caller cannot put other bytes under a file's name. Workers are separate
programs, and receive only copies of their own job's files.
"""

from collections import OrderedDict
from typing import Final

from zarathustra.core.errors import Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid

MAX_CACHED_BYTES: Final = 2 * MAX_ARTEFACT_BYTES


class CachedFiles:
    """LRU cache of files by CID."""

    def __init__(self) -> None:
        self.size = 0
        self._files: OrderedDict[Cid, bytes] = OrderedDict()

    def __contains__(self, cid: object) -> bool:
        return cid in self._files

    def get(self, cid: Cid) -> bytes:
        """Return a file. Raises Retry(NOT_FOUND) if it was never added, or has been evicted."""
        if cid not in self._files:
            raise Retry(Reason.NOT_FOUND, "the file is not cached", cid=cid)
        return self._files[cid]

    def add(self, cid: Cid, content: bytes) -> None:
        """Add a file, or mark it as recently used."""
        if cid not in self._files:
            self._files[cid] = content
            self.size += len(content)
        self._files.move_to_end(cid)
        self.shrink(MAX_CACHED_BYTES)

    def shrink(self, max_bytes: int) -> None:
        """Evict the least recently used files until the others fit."""
        while self.size > max_bytes:
            _, content = self._files.popitem(last=False)
            self.size -= len(content)
