"""Measures the total size of an IPFS node's pinned files. The node's own figure includes unpinned data too."""

import threading
import time
from collections.abc import Callable, Iterable
from typing import Final

MEASURE_SECONDS: Final = 2.0  # time limit per call: a proposal waits for it, and a node can have 100,000 pins
LIST_PAUSE_FACTOR: Final = 20  # a slow pin listing is cached for this multiple of the time it took
QUICK_SECONDS: Final = 0.5


class PinnedSize:
    """Thread-safe cache of the sizes of one node's pinned files."""

    def __init__(self) -> None:
        self._sizes: dict[str, int | None] = {}
        self._listed_until = 0.0
        self._lock = threading.Lock()

    def measure(self, list_pins: Callable[[], Iterable[str]], fetch_size: Callable[[str], int]) -> int:
        """Return the total size of the node's pinned files, in bytes.

        Files that could not be measured within the time limit are left out, and are counted by later calls.
        """
        with self._lock:
            if (began := time.monotonic()) >= self._listed_until:
                self._sizes = {cid: self._sizes.get(cid) for cid in list_pins()}
                if (seconds := time.monotonic() - began) > QUICK_SECONDS:
                    self._listed_until = began + seconds * LIST_PAUSE_FACTOR
            deadline = time.monotonic() + MEASURE_SECONDS
            for cid, size in self._sizes.items():
                if size is None and time.monotonic() < deadline:
                    self._sizes[cid] = fetch_size(cid)
            return sum(filter(None, self._sizes.values()))
