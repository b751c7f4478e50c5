"""`BaseFolder`: the verified base models on this machine, which scoring only reads.

    <root>/<digest of the pinned files>/
        config.json, tokenizer.json, …      the base's small files, unchanged
        weights.prepared                    its weights, as the decoder maps them
        manifest.json                       the base's origins, the layout's version, and the SHA-256 of each file here

`zarathustra.sdk.bases` downloads and prepares a base. A missing or damaged one is this machine's problem, and says
nothing about a model, so it raises Retry(BASE_UNAVAILABLE), with which an operator abstains.
"""

import hashlib
import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.pinned_base import PinnedBase, parse_pinned_base
from zarathustra.formats.strict_json import encode_document, expect_list, expect_object, parse_object
from zarathustra.scoring.decoder.base import LAYOUT
from zarathustra.system.cache_folder import find_cache_folder

MANIFEST: Final = "manifest.json"
MAX_MANIFEST_BYTES: Final = 1 << 20


@dataclass(frozen=True)
class Manifest:
    """The table of contents of a prepared base."""

    bases: tuple[PinnedBase, ...]  # the same files, from each commit or folder under which they were added
    layout: object
    checksums: Mapping[str, object]

    def encode(self) -> bytes:
        bases = [base.to_document() for base in self.bases]
        return encode_document({"bases": bases, "layout": self.layout, "checksums": self.checksums})


class BaseFolder:
    """A folder of prepared bases. It need not exist, and may be filled while a service runs. Safe for threads."""

    def __init__(self, root: Path | None) -> None:
        self.root = root
        self._lock = threading.Lock()
        self._checksums: dict[Path, tuple[tuple[int, ...], str]] = {}  # with the file's status when it was read

    def open(self, base: PinnedBase) -> Path:
        """Return the folder of a prepared base, or raise Retry(BASE_UNAVAILABLE) if it is missing or damaged.

        The first call reads all of its files, which takes about a second for each gigabyte. Later calls read only
        the files that have changed.
        """
        if self.root is None or not (folder := self.root / base.digest).exists():
            raise _describe_unavailable(base, "is not on this machine")
        try:
            manifest = read_manifest(folder)
            damaged = [name for name, checksum in manifest.checksums.items() if self._hash(folder / name) != checksum]
        except (OSError, Invalid) as error:
            raise _describe_unavailable(base, "is incomplete or unreadable") from error
        if manifest.layout != LAYOUT:
            raise _describe_unavailable(base, "was prepared by another release")
        if damaged or manifest.bases[0].digest != base.digest:
            raise _describe_unavailable(base, f"has a damaged {damaged[0] if damaged else MANIFEST}")
        return folder

    def has(self, base: PinnedBase) -> bool:
        """Return whether `open` would succeed."""
        try:
            self.open(base)
        except Retry:
            return False
        return True

    def list_bases(self) -> list[PinnedBase]:
        """Return the bases that have a readable manifest here, without verifying their files."""
        bases: list[PinnedBase] = []
        for path in sorted(self.root.glob(f"[0-9a-f]*/{MANIFEST}")) if self.root else ():
            with suppress(OSError, Invalid):
                bases += read_manifest(path.parent).bases
        return bases

    def list_ready_names(self) -> list[str]:
        """Return the names of the bases that can be opened."""
        return [base.name for base in self.list_bases() if self.has(base)]

    def _hash(self, path: Path) -> str:
        with self._lock:  # concurrent evaluations wait for one reader of a large file
            status = path.stat()
            version = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
            if path not in self._checksums or self._checksums[path][0] != version:
                self._checksums[path] = version, hash_file(path)
            return self._checksums[path][1]


def get_base_folder(root: Path | None = None) -> BaseFolder:
    """Return a folder of bases, by default in the user's cache. Callers share it, so that each file is hashed once."""
    return _get_shared_folder(root or find_cache_folder("bases"))


@cache
def _get_shared_folder(root: Path | None) -> BaseFolder:
    return BaseFolder(root)


def read_manifest(folder: Path) -> Manifest:
    """Read the manifest of a prepared base. Raises OSError or Invalid."""
    document = parse_object((folder / MANIFEST).read_bytes(), max_bytes=MAX_MANIFEST_BYTES)
    checksums = expect_object(document.get("checksums"), "checksums")
    bases = expect_list(document.get("bases"), "bases", low=1, high=MAX_MANIFEST_BYTES)
    return Manifest(tuple(map(parse_pinned_base, bases)), document.get("layout"), checksums)


def hash_file(path: Path) -> str:
    """Return the SHA-256 of a file, in hexadecimal."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _describe_unavailable(base: PinnedBase, problem: str) -> Retry:
    return Retry(Reason.BASE_UNAVAILABLE, f"the base model {base.name} {problem}")
