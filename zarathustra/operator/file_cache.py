"""Fetches the bases and data sets of projects and keeps the latest: every task of a project needs the same ones."""

from collections import OrderedDict

from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.types import Cid
from zarathustra.store.port import ArtefactReader


class FileCache:
    """Holds at most MAX_DATA_BYTES between tasks: one large file, or many small ones."""

    def __init__(self, artefacts: ArtefactReader) -> None:
        self._artefacts = artefacts
        self._kept: OrderedDict[Cid, bytes] = OrderedDict()

    def get_size(self, cid: Cid) -> int:
        """Return the size of a file that is kept; 0 if it is not."""
        return len(self._kept.get(cid, b""))

    async def fetch(self, cid: Cid | None, *, max_bytes: int = MAX_DATA_BYTES) -> bytes:
        """Return the file that an artefact names; nothing if it names none. Raises as `ArtefactReader.fetch`."""
        if cid is None:
            return b""
        if cid not in self._kept:
            self._kept[cid] = await self._artefacts.fetch(cid, max_bytes=max_bytes)
        self._kept.move_to_end(cid)
        found = self._kept[cid]
        while sum(map(len, self._kept.values())) > MAX_DATA_BYTES:
            self._kept.popitem(last=False)
        return found
