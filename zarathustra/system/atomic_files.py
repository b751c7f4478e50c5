"""Atomic, crash-safe file writes. Once a call returns, the file survives a power failure.

    temporary file ─ write ─ fsync ─┬─ create_file: hard-link it to the target, which must not exist
                                    └─ replace_file: rename it over the target
                                       then fsync the folder

A crash in between leaves the old state intact, and possibly a temporary file whose name starts with a dot.
"""

import errno
import os
import secrets
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PRIVATE = 0o600
SHARED = 0o666  # less the umask, as for any new file
# Errors from network, cloud and USB drives that do not support hard links or syncing folders.
REFUSALS = frozenset({errno.EPERM, errno.EINVAL, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP})
_NAME_PREFIX = 59  # characters of up to four bytes, so that a temporary name fits into the usual 255 bytes

Content = bytes | Iterable[bytes]  # whole, or in blocks


def create_file(path: Path, content: Content, *, mode: int) -> None:
    """Atomically create a file. Raises FileExistsError if it exists; on any OSError nothing is written."""
    with _temporary_file(path, content, mode) as draft:
        try:
            os.link(draft, path)  # unlike a rename, this fails if the target exists
        except OSError as error:
            if error.errno not in REFUSALS:
                raise
            write_new(path, b"", mode=mode)  # also fails if the target exists, but a crash may leave it empty
            draft.replace(path)
        draft.unlink(missing_ok=True)
    sync_folder(path.parent)


def replace_file(path: Path, content: Content, *, mode: int) -> None:
    """Atomically create or replace a file, keeping an existing file's mode. On OSError the old file remains.

    Symbolic links are followed, not replaced. A device or pipe is written to directly.
    """
    path = Path(os.path.realpath(path))
    if path.exists() and not path.is_file():
        with path.open("wb") as device:
            device.writelines(_to_blocks(content))
        return
    with _temporary_file(path, content, mode) as draft:
        if path.exists():
            draft.chmod(path.stat().st_mode & 0o777)
        draft.replace(path)
    sync_folder(path.parent)


@contextmanager
def _temporary_file(path: Path, content: Content, mode: int) -> Iterator[Path]:
    draft = path.with_name(f".{path.name[:_NAME_PREFIX]}.{secrets.token_hex(8)}")
    write_new(draft, content, mode=mode)
    try:
        yield draft
    except BaseException:
        with suppress(OSError):  # the disk may be failing; the original error is more useful
            draft.unlink(missing_ok=True)
        raise


def write_new(path: Path, content: Content, *, mode: int) -> None:
    """Create and fsync a file non-atomically, so a killed process may leave it partial. The folder is not synced.

    Raises OSError if the file exists or the write fails. A partly written file is then removed to free the space.
    """
    descriptor = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.writelines(_to_blocks(content))
            file.flush()
            os.fsync(file.fileno())
    except BaseException:
        path.unlink()
        raise


def _to_blocks(content: Content) -> Iterable[bytes]:
    return [bytes(content)] if isinstance(content, bytes | bytearray | memoryview) else content


def sync_folder(folder: Path) -> None:
    """Fsync a folder so that new and renamed entries survive a power failure.

    Does nothing on Windows, which does not need this and cannot open folders.
    """
    if sys.platform == "win32":
        return
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in REFUSALS:
            raise
    finally:
        os.close(descriptor)


@contextmanager
def lock_folder(folder: Path, *, waits: bool = True) -> Iterator[None]:
    """Hold an exclusive inter-process lock on a folder. Does nothing on file systems without locks, such as NFS.

    The lock is released automatically if the process exits. Unless it `waits`, a taken lock raises BlockingIOError.
    """
    descriptor = _open_lock(folder, waits)
    try:
        yield
    finally:
        os.close(descriptor)


if sys.platform == "win32":
    import msvcrt

    def _open_lock(folder: Path, waits: bool) -> int:
        """Lock a file inside the folder, as Windows cannot lock folders. Retries after each ten-second timeout."""
        descriptor = os.open(folder / ".lock", os.O_CREAT | os.O_RDWR)
        while True:
            with suppress(OSError):
                msvcrt.locking(descriptor, msvcrt.LK_LOCK if waits else msvcrt.LK_NBLCK, 1)
                return descriptor
            if not waits:
                os.close(descriptor)
                raise BlockingIOError

else:

    def _open_lock(folder: Path, waits: bool) -> int:
        import fcntl

        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX if waits else fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            raise
        except OSError:  # this file system has no locks
            pass
        return descriptor
