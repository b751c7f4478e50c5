"""On-disk store for IPFS blocks and pins.

```
<root>/lock               held while the store is open
<root>/incoming/          unfinished files; emptied when the store opens
<root>/blocks/<xx>/<hex>  one block; <hex> is its sha2-256, <xx> its last two digits; mtime: when it was last used
<root>/pins/<cid>         the pin's name, usually empty; the CID is pinned as long as this file exists
```
Blocks are written atomically, and stored blocks and pins survive a power failure. Every read verifies the block's
hash, so corruption is detected; storing the block again repairs it. Methods block on disk I/O, so call them from a
thread.
"""

import errno
import fcntl
import os
import secrets
import shutil
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Self

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.store.cid import BlockId, parse_cid, validate_block
from zarathustra.store.space import Space, SpaceLimits
from zarathustra.store.unixfs import MAX_BLOCK_BYTES
from zarathustra.system.atomic_files import SHARED, sync_folder, write_new

DEFAULT_LIMITS = SpaceLimits()
NO_ROOM = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})


@dataclass(frozen=True)
class StoredBlock:
    """A block file under `blocks/`. `given_at` is the Unix time when a client last stored, read or pinned it."""

    digest: bytes
    size: int
    given_at: float


class DirectoryBlocks:
    """Thread-safe block store with an exclusive lock on its directory. Use it as a context manager."""

    def __init__(self, root: Path, limits: SpaceLimits = DEFAULT_LIMITS) -> None:
        self._blocks = root / "blocks"
        self._pins = root / "pins"
        self._incoming = root / "incoming"
        self._lock_path = root / "lock"
        self._lock: int  # descriptor of the lock file, open between `__enter__` and `__exit__`
        self._names = threading.Lock()  # stops garbage collection from deleting a block that is being reused
        self._limits = limits
        self.space: Space  # measured by `__enter__`

    def __enter__(self) -> Self:
        self._incoming.mkdir(parents=True, exist_ok=True)
        self._lock = _take_lock(self._lock_path)
        self._pins.mkdir(exist_ok=True)
        for shard in range(256):
            (self._blocks / f"{shard:02x}").mkdir(parents=True, exist_ok=True)
        for leftover in self._incoming.iterdir():
            _remove(leftover)
        for directory in (self._blocks, self._lock_path.parent):
            sync_folder(directory)
        used = sum(stored.size for stored in self.stored())
        self.space = Space(self._blocks, self._limits, used_bytes=used)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        os.close(self._lock)

    def get(self, block_id: BlockId) -> bytes:
        """Read and verify a block. Raises Retry(UNAVAILABLE) if it is missing, Retry(CID_MISMATCH) if corrupt."""
        try:
            block = self._path(block_id.digest).read_bytes()
        except FileNotFoundError as error:
            raise Retry(Reason.UNAVAILABLE, "block is not in the store", cid=block_id.cid) from error
        try:
            validate_block(block_id, block)
        except Invalid as error:
            raise Retry(Reason.CID_MISMATCH, "block is damaged on disk", cid=block_id.cid) from error
        return block

    def put(self, block_id: BlockId, block: bytes) -> None:
        """Durably store a block. Raises Invalid(OVERSIZE | CID_MISMATCH) or Retry(STORE_FULL)."""
        upload = self.begin_upload()
        try:
            upload.put(block_id, block)
            upload.commit()
        finally:
            upload.close()

    def begin_upload(self) -> "Upload":
        """Start an upload that stores several blocks together. The caller must close it."""
        return Upload(self, self._incoming / secrets.token_hex(16))

    def get_and_touch(self, block_id: BlockId) -> bytes:
        """Read a block and refresh its last-used time so that garbage collection keeps it.

        Raises Retry(UNAVAILABLE) if the block is missing, and Retry(CID_MISMATCH) if it is corrupt.
        """
        self.touch_block(block_id.digest)
        return self.get(block_id)

    def pin(self, block_id: BlockId, name: str = "") -> None:
        """Pin the file whose root block is `block_id`, or rename the existing pin.

        The caller must first read all of the file's blocks with `get_and_touch`, so that garbage collection keeps them.
        """
        unfinished = self._incoming / secrets.token_hex(16)
        with translate_disk_full_errors():
            write_new(unfinished, name.encode(), mode=SHARED)
            unfinished.replace(self._pins / block_id.cid)
        sync_folder(self._pins)

    def unpin(self, block_id: BlockId) -> None:
        """Remove a file's pin. Raises Retry(UNAVAILABLE) if the file is not pinned."""
        try:
            (self._pins / block_id.cid).unlink()
        except FileNotFoundError as error:
            raise Retry(Reason.UNAVAILABLE, "not pinned or pinned indirectly") from error
        sync_folder(self._pins)

    def get_pin_name(self, block_id: BlockId) -> str | None:
        """Return the name of the file's pin, or None if it is not pinned."""
        try:
            return (self._pins / block_id.cid).read_bytes().decode()
        except FileNotFoundError:
            return None

    def pins(self) -> list[BlockId]:
        """Return the root blocks of all pinned files, sorted by CID."""
        return [parse_cid(entry.name) for entry in sorted(self._pins.iterdir())]

    def stored(self) -> Iterator[StoredBlock]:
        """Yield every block's digest, size and last-used time, unordered. Blocks deleted meanwhile are skipped."""
        for shard in self._blocks.iterdir():
            with os.scandir(shard) as entries:
                for entry in entries:
                    try:
                        status = entry.stat()
                    except FileNotFoundError:
                        continue
                    yield StoredBlock(bytes.fromhex(entry.name), status.st_size, status.st_mtime)

    def count(self) -> int:
        """Return the number of stored IPFS blocks.

        This must be fast, because it runs before each evaluation result is published, so it only lists directories.
        """
        return sum(len(os.listdir(shard)) for shard in self._blocks.iterdir())

    def remove_if_unused_since(self, digest: bytes, moment: float) -> bool:
        """Delete a block if it was last used before `moment` (Unix time). Return whether it was deleted."""
        path = self._path(digest)
        with self._names:
            try:
                status = path.stat()
            except FileNotFoundError:
                return False
            if status.st_mtime >= moment:
                return False
            path.unlink()
        self.space.release(status.st_size)
        return True

    def touch_if_intact(self, block_id: BlockId) -> bool:
        """Return whether an intact copy of the block is stored, and refresh its last-used time."""
        try:
            self.get_and_touch(block_id)
        except Retry:
            return False
        return True

    def publish(self, unfinished: Path, digest: bytes, size: int) -> None:
        """Move a fully written temporary file into the store.

        Its `size` bytes must already be reserved. If the file replaces a stored block, the old block's space is freed
        in the quota.
        """
        path = self._path(digest)
        with self._names:
            os.utime(unfinished)  # the rest of its upload may have taken a long time
            replaced = path.stat().st_size if path.exists() else 0
            unfinished.replace(path)
        self.space.release(replaced)

    def sync_shards(self, digests: Iterable[bytes]) -> None:
        """Fsync the directories of these blocks so that their entries survive a power failure."""
        for shard in {self._path(digest).parent for digest in digests}:
            sync_folder(shard)

    def touch_block(self, digest: bytes) -> bool:
        """Set a block's last-used time to now. Return whether the block exists."""
        now = time.time()
        with self._names:
            try:
                os.utime(self._path(digest), (now, now))
            except FileNotFoundError:
                return False
        return True

    def _path(self, digest: bytes) -> Path:
        name = digest.hex()
        return self._blocks / name[-2:] / name


class Upload:
    """A batch of incoming blocks. `commit` stores them all; closing without a commit discards them.

    Thread-safe, because a client can disconnect while a thread is still writing.
    """

    def __init__(self, blocks: DirectoryBlocks, directory: Path) -> None:
        self._blocks = blocks
        self._directory = directory
        self._sizes: dict[bytes, int] = {}
        self._found: set[bytes] = set()  # digests of blocks that were already in the store
        self._is_closed = False
        self._lock = threading.Lock()

    def put(self, block_id: BlockId, block: bytes) -> None:
        """Write a block to a temporary file and fsync it.

        Raises Invalid(OVERSIZE | CID_MISMATCH), Retry(STORE_FULL).
        """
        if len(block) > MAX_BLOCK_BYTES:
            raise Invalid(Reason.OVERSIZE, "block is too large", length=len(block), limit=MAX_BLOCK_BYTES)
        validate_block(block_id, block)
        with self._lock:
            self._require_open()
            if block_id.digest in self._sizes:
                return
            if self._blocks.touch_if_intact(block_id):
                self._found.add(block_id.digest)
                return
            self._blocks.space.reserve(len(block))
            self._sizes[block_id.digest] = len(block)
            with translate_disk_full_errors():
                self._directory.mkdir(exist_ok=True)
                write_new(self._directory / block_id.digest.hex(), block, mode=SHARED)

    def commit(self) -> None:
        """Move all uploaded blocks into the store, and return once they are durable.

        Raises Retry(UNAVAILABLE) if a block that was already stored got garbage-collected during a long upload.
        """
        with self._lock:
            self._require_open()
            if not all(self._blocks.touch_block(digest) for digest in self._found):
                raise Retry(Reason.UNAVAILABLE, "a block was removed during the upload; send the file again")
            digests = list(self._sizes)
            for digest in digests:
                with translate_disk_full_errors():  # a new directory entry can need disk space too
                    self._blocks.publish(self._directory / digest.hex(), digest, self._sizes[digest])
                del self._sizes[digest]  # the reservation now belongs to the stored block
            self._blocks.sync_shards(digests)

    def close(self) -> None:
        """Delete the uncommitted blocks and release their space. Idempotent."""
        with self._lock:
            self._is_closed = True
            _remove(self._directory)
            self._blocks.space.release(sum(self._sizes.values()))
            self._sizes.clear()

    def _require_open(self) -> None:
        if self._is_closed:
            raise RuntimeError("the upload is closed")


@contextmanager
def translate_disk_full_errors() -> Iterator[None]:
    """Convert disk-full and quota errors into Retry(STORE_FULL)."""
    try:
        yield
    except OSError as error:
        if error.errno not in NO_ROOM:
            raise
        raise Retry(Reason.STORE_FULL, "disk is full", error=errno.errorcode[error.errno]) from error


def _remove(path: Path) -> None:
    """Remove a file, or a folder with its files. Idempotent."""
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def _take_lock(path: Path) -> int:
    descriptor = os.open(path, os.O_CREAT | os.O_RDWR, 0o644)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        os.close(descriptor)
        raise Invalid(Reason.BAD_SETTING, "another process uses the store's directory", lock=path) from error
    return descriptor
