"""In-memory cache of base models and data sets, which every task of a project needs again."""

from collections import OrderedDict

from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.types import Cid
from zarathustra.store.port import ArtefactReader


class FileCache:
    """LRU cache of fetched files, limited to MAX_DATA_BYTES in total."""

    def __init__(self, artefacts: ArtefactReader) -> None:
        self._artefacts = artefacts
        self._kept: OrderedDict[Cid, bytes] = OrderedDict()

    def get_size(self, cid: Cid) -> int:
        """Return the size of a cached file, or 0 if it is not cached."""
        return len(self._kept.get(cid, b""))

    async def fetch(self, cid: Cid | None, *, max_bytes: int = MAX_DATA_BYTES) -> bytes:
        """Return a file from the cache or from IPFS, or empty bytes if `cid` is None.

        Raises Invalid if the file is malformed or too large, and Retry(UNAVAILABLE) if no node serves it.
        """
        if cid is None:
            return b""
        if cid not in self._kept:
            content = await self._artefacts.fetch(cid, max_bytes=max_bytes)
            if len(content) > MAX_DATA_BYTES:  # it would evict all other files, and then itself
                return content
            self._kept[cid] = content
        self._kept.move_to_end(cid)
        found = self._kept[cid]
        while sum(map(len, self._kept.values())) > MAX_DATA_BYTES:
            self._kept.popitem(last=False)
        return found
