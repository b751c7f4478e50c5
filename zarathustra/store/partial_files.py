"""The blocks of unfinished downloads on the user's disk, with which a restarted command resumes."""

import shutil
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from zarathustra.store.block_requests import is_intact
from zarathustra.store.cid import BlockId

KEEP_SECONDS: Final = 7 * 86_400


class PartialFile:
    """One unfinished download. Every read is verified, so a crash or a concurrent command can only cost time.

    Disk errors are ignored: a download works on a full or read-only disk, and just does not resume.
    """

    def __init__(self, downloads: Path, root: BlockId) -> None:
        self._folder = downloads / root.cid

    def find_block(self, block_id: BlockId) -> bytes | None:
        with suppress(OSError):
            block = (self._folder / block_id.digest.hex()).read_bytes()
            return block if is_intact(block_id, block) else None
        return None

    def put_block(self, block_id: BlockId, block: bytes) -> None:
        with suppress(OSError):
            if not self._folder.exists():
                self._folder.mkdir(0o700, parents=True, exist_ok=True)
                self._remove_abandoned()
            (self._folder / block_id.digest.hex()).write_bytes(block)

    def remove(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)

    def _remove_abandoned(self) -> None:
        for folder in self._folder.parent.iterdir():
            if time.time() - folder.stat().st_mtime > KEEP_SECONDS:
                shutil.rmtree(folder, ignore_errors=True)
