"""The manifest that announces an upload: the file's size, and the SHA-256 of each of its IPFS blocks."""

from dataclasses import dataclass, field
from functools import cached_property
from hashlib import sha256
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.store.cid import DIGEST_LENGTH, BlockId, Codec
from zarathustra.store.unixfs import CHUNK_BYTES, BuiltFile, compute_root

BLOCKS_SUFFIX: Final = "/blocks"
UPLOADS_PATH: Final = "/v1/uploads"
PROBE_PATH: Final = f"{UPLOADS_PATH}/probe"
BLOCK_SECONDS: Final = 600.0  # for one block; only ends requests that drip
SIZE_BYTES: Final = 8


@dataclass(frozen=True)
class Manifest:
    """A file of several blocks. It determines the CID, so a server can admit the file before any block arrives."""

    size: int
    digests: bytes = field(repr=False)

    def __post_init__(self) -> None:
        if self.size <= CHUNK_BYTES:  # the CID of a single block says nothing about its size
            raise Invalid(Reason.BAD_ARGUMENT, f"a file of at most {CHUNK_BYTES} bytes is uploaded whole")
        if len(self.digests) != self.count * DIGEST_LENGTH:
            raise Invalid(Reason.BAD_ARGUMENT, f"the manifest needs one SHA-256 for every {CHUNK_BYTES} bytes")

    @property
    def count(self) -> int:
        return -(-self.size // CHUNK_BYTES)

    @cached_property
    def root(self) -> BlockId:
        sizes = enumerate(map(self.get_size, range(self.count)))
        return compute_root([BuiltFile(BlockId(Codec.RAW, self.get_digest(at)), size, size) for at, size in sizes])

    def get_digest(self, index: int) -> bytes:
        return self.digests[index * DIGEST_LENGTH : (index + 1) * DIGEST_LENGTH]

    def get_size(self, index: int) -> int:
        return min(CHUNK_BYTES, self.size - index * CHUNK_BYTES)

    def encode(self) -> bytes:
        return self.size.to_bytes(SIZE_BYTES) + self.digests


def compute_manifest(content: bytes) -> Manifest:
    view, starts = memoryview(content), range(0, len(content), CHUNK_BYTES)
    return Manifest(len(content), b"".join(sha256(view[start : start + CHUNK_BYTES]).digest() for start in starts))


def parse_manifest(body: bytes) -> Manifest:
    """Parse a big-endian size and the digests after it. Raises Invalid(BAD_ARGUMENT)."""
    return Manifest(int.from_bytes(body[:SIZE_BYTES]), body[SIZE_BYTES:])
