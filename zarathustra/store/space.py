"""Disk quota accounting for the content store."""

import os
import threading
from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.store.unixfs import MAX_BLOCK_BYTES

DEFAULT_QUOTA_BYTES = 32 << 30
DEFAULT_MIN_FREE_BYTES = 512 << 20  # twice the size of the largest upload


@dataclass(frozen=True)
class SpaceLimits:
    """The store's disk limits: use at most `quota_bytes`, and leave at least `min_free_bytes` free."""

    quota_bytes: int = DEFAULT_QUOTA_BYTES
    min_free_bytes: int = DEFAULT_MIN_FREE_BYTES


class Space:
    """Thread-safe counter of the bytes used by blocks, including uploads in progress."""

    def __init__(self, directory: Path, limits: SpaceLimits, *, used_bytes: int) -> None:
        self._directory = directory
        self._limits = limits
        self._used_bytes = used_bytes
        self._lock = threading.Lock()

    @property
    def used_bytes(self) -> int:
        return self._used_bytes

    @property
    def quota_bytes(self) -> int:
        return self._limits.quota_bytes

    @property
    def max_bytes(self) -> int:
        """The store's current capacity: its quota, or less if the disk is short of space. Queries the file system."""
        return min(self.quota_bytes, self._used_bytes + self.free_bytes() - self._limits.min_free_bytes)

    @property
    def is_full(self) -> bool:
        """Whether there is too little space left for one block of the maximum size."""
        return self._used_bytes + MAX_BLOCK_BYTES > self.max_bytes

    def free_bytes(self) -> int:
        """Query the file system for the free space on the disk, in bytes."""
        status = os.statvfs(self._directory)
        return status.f_bavail * status.f_frsize

    def reserve(self, size: int) -> None:
        """Reserve `size` bytes before writing them. Raises Retry(STORE_FULL)."""
        with self._lock:
            if self._used_bytes + size > (limit := self.max_bytes):
                raise Retry(Reason.STORE_FULL, "no room is left", used=self._used_bytes, size=size, limit=limit)
            self._used_bytes += size

    def release(self, size: int) -> None:
        """Release reserved bytes that were never written or have been deleted."""
        with self._lock:
            self._used_bytes -= size
