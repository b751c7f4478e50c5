"""Keeps the blocks of all unfinished uploads in one temporary file of bounded size.

They do not wait in the IPFS store, because its garbage collection would impose a minimum speed.
"""

import asyncio
import io
import os
import shutil
import weakref
from collections import Counter
from collections.abc import AsyncIterable
from contextlib import suppress
from dataclasses import dataclass, field
from enum import IntEnum
from functools import cached_property
from math import inf
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from typing import Final, NoReturn

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.store.blocks import translate_disk_full_errors
from zarathustra.store.unixfs import CHUNK_BYTES
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.log import get_logger

MAX_BYTES: Final = 4 << 30  # stops unfinished uploads without a lease from filling the disk
MAX_UPLOADS: Final = 1_024  # stops manifests, of up to 37 KB each, from filling the memory
IDLE_SECONDS: Final = 900.0  # without a new block; the upload is then the first to be evicted
KEEP_SECONDS: Final = 86_400.0


class Priority(IntEnum):
    """An upload's claim to space. An active upload never gives its space to one of a lower priority."""

    ANONYMOUS = 0
    ENTRANT = 1  # the request proves an entry, but its content is not known to be that entry
    COMMITTED = 2  # the chain commits to this very file, and a deadline depends on it


@dataclass(eq=False)
class Lease:
    """Space that a service has reserved for one upload, on top of the shared space. It ends if the upload is idle."""

    name: str
    renewed_at: float = field(default_factory=get_time)

    @property
    def is_active(self) -> bool:
        return get_time() - self.renewed_at < IDLE_SECONDS

    def renew(self) -> None:
        if self.is_active:  # otherwise its space may be promised to another upload by now
            self.renewed_at = get_time()

    def end(self) -> None:
        self.renewed_at = -inf


@dataclass(eq=False)
class PartialUpload:
    """An unfinished upload. One that arrives in a single request has no manifest."""

    key: str
    client: str
    priority: Priority
    size: int  # as announced
    manifest: Manifest | None = None
    lease: Lease | None = None
    blocks: dict[int, tuple[int, int]] = field(default_factory=dict)  # the offset in the spool and length, by index
    offsets: set[int] = field(default_factory=set)  # also of the blocks that are still arriving
    active_at: float = 0.0
    checks: int = 0
    is_shared: bool = False  # announced by several clients, none of which may discard it for the others


class Spool:
    """The unfinished uploads. Methods raise Retry if the upload has been evicted, or the disk is full."""

    def __init__(self, folder: Path | None = None, *, max_bytes: int = MAX_BYTES) -> None:
        self.uploads: dict[str, PartialUpload] = {}
        self._folder = folder
        self._max_bytes = max_bytes
        self._free: list[int] = []
        self._end = 0

    @cached_property
    def _file(self) -> int:
        file = TemporaryFile(dir=self._folder)  # noqa: SIM115  (it lives as long as the spool)
        weakref.finalize(self, file.close)
        return file.fileno()

    def validate_room(self, size: int) -> None:
        """Raise Retry(STORE_FULL) unless the disk could take an upload of `size` bytes now."""
        free = shutil.disk_usage(self._folder or gettempdir()).free + len(self._free) * CHUNK_BYTES
        if max(size, CHUNK_BYTES) > free:
            self._refuse(size)

    def add(self, upload: PartialUpload) -> PartialUpload:
        """Start an upload, or return the one that already has its key. Only blocks that arrive take space."""
        upload.active_at = now = get_time()
        for expired in [one for one in self.uploads.values() if now - one.active_at > KEEP_SECONDS]:
            self.drop(expired)
        announced, upload = upload, self.uploads.setdefault(upload.key, upload)
        upload.is_shared |= announced.client != upload.client
        upload.lease = announced.lease
        if len(evictable := self._list_evictable()) > MAX_UPLOADS:
            # One free entry is enough to announce any number of files, so it gives no priority here.
            self._evict(dict.fromkeys(evictable, 1), floor=Priority.ENTRANT)
        self._require(upload)
        return upload

    async def write(self, upload: PartialUpload, index: int, pieces: AsyncIterable[bytes]) -> int:
        """Stream at most one block to disk, and return its length. It is kept unless `pieces` raises an error."""
        offset, length = self._allocate(upload), 0
        try:
            async for piece in pieces:
                self._require(upload)  # otherwise the space belongs to another upload by now
                self._write_piece(piece, offset + length)
                length += len(piece)
            if index not in upload.blocks:
                upload.blocks[index], upload.active_at = (offset, length), get_time()
                if upload.lease:
                    upload.lease.renew()
        finally:
            if upload.blocks.get(index) != (offset, length) and offset in upload.offsets:
                upload.offsets.remove(offset)
                self._free.append(offset)
        return length

    async def read(self, upload: PartialUpload) -> bytes:
        """Return the content of a complete upload."""
        self._require(upload)
        content = await asyncio.to_thread(_read_ranges, self._file, [at for _, at in sorted(upload.blocks.items())])
        self._require(upload)
        return content

    def drop(self, upload: PartialUpload) -> None:
        """Free an upload's space. Safe to repeat."""
        if self.uploads.get(upload.key) is upload:
            del self.uploads[upload.key]
            if upload.lease:
                upload.lease.end()
            self._free += upload.offsets
            upload.offsets.clear()
            if self._end and len(self._free) * CHUNK_BYTES == self._end:
                self._free, self._end = [], 0
                os.ftruncate(self._file, 0)

    def _write_piece(self, piece: bytes, offset: int) -> None:
        with suppress(Retry), translate_disk_full_errors():
            if os.pwrite(self._file, piece, offset) == len(piece):
                return
        self._refuse(len(piece))

    def _refuse(self, size: int) -> NoReturn:
        """Tell the operator too, because otherwise only the client learns of the full disk."""
        with suppress(OSError):  # the log may be on the same disk
            get_logger().warning("No room for an upload", folder=str(self._folder or gettempdir()), size=size)
        raise Retry(Reason.STORE_FULL, "the disk for uploads is full")

    def _allocate(self, upload: PartialUpload) -> int:
        self._require(upload)
        if not self._free and self._end >= self._max_bytes:
            holders = [one for one in self._list_evictable() if one.offsets or one is upload]
            if sum(len(one.offsets) for one in holders) * CHUNK_BYTES >= self._max_bytes:
                self._evict({one: max(one.size, len(one.offsets) * CHUNK_BYTES) for one in holders}, upload)
                self._require(upload)
        if not self._free:
            self._free.append(self._end)
            self._end += CHUNK_BYTES
        upload.offsets.add(offset := self._free.pop())
        return offset

    def _list_evictable(self) -> list[PartialUpload]:
        return [one for one in self.uploads.values() if not (one.lease and one.lease.is_active)]

    def _evict(
        self,
        weights: dict[PartialUpload, int],
        active: PartialUpload | None = None,
        *,
        floor: Priority = Priority.ANONYMOUS,
    ) -> None:
        """Drop an idle upload or else, within the lowest priority, the least advanced one of the heaviest client."""
        now, totals = get_time(), Counter[tuple[str, Priority]]()
        for upload, weight in weights.items():
            totals[upload.client, upload.priority] += weight

        def rank(one: PartialUpload) -> tuple[bool, Priority, int, int]:
            is_active = one is active or now - one.active_at < IDLE_SECONDS
            return is_active, max(one.priority, floor), -totals[one.client, one.priority], len(one.blocks)

        self.drop(min(weights, key=rank))

    def _require(self, upload: PartialUpload) -> None:
        if self.uploads.get(upload.key) is not upload:
            raise Retry(Reason.TOO_MANY_REQUESTS, "too many uploads are in progress")


def _read_ranges(file: int, ranges: list[tuple[int, int]]) -> bytes:
    content = io.BytesIO()  # `getvalue` avoids a copy
    for offset, length in ranges:
        content.write(os.pread(file, length, offset))
    return content.getvalue()
