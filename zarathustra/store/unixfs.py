"""UnixFS files: build block DAGs exactly as Kubo does, and safely read DAGs from untrusted sources.

DAGs are balanced, with 256 KiB chunks and at most 174 children per node. A single-chunk file is just that leaf.

The reader enforces its limits before it trusts any size, since a 299 KB DAG can declare 240 TB. It checks the root's
declared size before requesting children, verifies every block's hash, and requires each child to have exactly the size
that its parent declared.

These limits are consensus rules: an operator with different limits would vote differently. Change them only in a
release that all operators run.
"""

import io
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, Codec, compute_block_id, validate_block
from zarathustra.store.dag_pb import FileNode, Link, encode_branch, encode_leaf, parse_node

CHUNK_BYTES = 262_144  # Kubo's default chunker; another size gives other CIDs
LINKS_PER_NODE = 174  # Kubo's default fan-out; another number gives other CIDs

MAX_BLOCK_BYTES = 2 << 20  # the largest block that IPFS nodes exchange
MAX_BLOCKS = 4096  # 256 MiB in chunks of 64 KiB; rejects DAG bombs that link a few blocks millions of times
MAX_DEPTH = 8  # enough for 174⁸ chunks; rejects long chains of single-child nodes

BlockSink = Callable[[BlockId, bytes], None]
BlockGetter = Callable[[BlockId], bytes]


@dataclass(frozen=True)
class Layout:
    """DAG layout options: CID version and leaf encoding. This project publishes files with the defaults."""

    version: int = 1
    raw_leaves: bool = True


LAYOUT_V1 = Layout()
LAYOUT_V0 = Layout(version=0, raw_leaves=False)


@dataclass(frozen=True)
class BuiltFile:
    """The root of a built DAG; `dag_size` counts the bytes of its blocks, `file_size` the file's bytes."""

    block_id: BlockId
    file_size: int
    dag_size: int


class FileBuilder:
    """Streaming builder of a file's DAG. Keeps one chunk and one entry per leaf in memory, not the whole file."""

    def __init__(self, put: BlockSink, *, layout: Layout = LAYOUT_V1) -> None:
        self._put = put
        self._layout = layout
        self._buffer = bytearray()
        self._leaves: list[BuiltFile] = []

    def write(self, data: bytes) -> None:
        """Append bytes to the file, and emit a leaf block for each full chunk."""
        self._buffer += data
        while len(self._buffer) >= CHUNK_BYTES:
            self._emit_leaf(bytes(self._buffer[:CHUNK_BYTES]))
            del self._buffer[:CHUNK_BYTES]

    def finish(self) -> BuiltFile:
        """Emit the last leaf and the inner nodes, and return the root. Call only once."""
        if self._buffer or not self._leaves:
            self._emit_leaf(bytes(self._buffer))
        return self.link(self._leaves)

    def link(self, level: list[BuiltFile]) -> BuiltFile:
        """Emit the inner nodes above these leaves, and return the root."""
        while len(level) > 1:
            level = [self._build_branch(level[i : i + LINKS_PER_NODE]) for i in range(0, len(level), LINKS_PER_NODE)]
        return level[0]

    def _emit_leaf(self, chunk: bytes) -> None:
        codec, block = (Codec.RAW, chunk) if self._layout.raw_leaves else (Codec.DAG_PB, encode_leaf(chunk))
        block_id = compute_block_id(codec, block)
        self._put(block_id, block)
        self._leaves.append(BuiltFile(block_id, len(chunk), len(block)))

    def _build_branch(self, children: list[BuiltFile]) -> BuiltFile:
        links = [Link(child.block_id, child.dag_size) for child in children]
        sizes = [child.file_size for child in children]
        block = encode_branch(links, sizes, version=self._layout.version)
        block_id = compute_block_id(Codec.DAG_PB, block)
        self._put(block_id, block)
        return BuiltFile(block_id, sum(sizes), len(block) + sum(child.dag_size for child in children))


def build_file(data: bytes, put: BlockSink, *, layout: Layout = LAYOUT_V1) -> BuiltFile:
    """Build the DAG of an in-memory file, passing each block to `put`, leaves first."""
    builder = FileBuilder(put, layout=layout)
    view = memoryview(data)
    for start in range(0, len(data), CHUNK_BYTES):
        builder.write(bytes(view[start : start + CHUNK_BYTES]))
    return builder.finish()


def compute_cid(data: bytes, *, layout: Layout = LAYOUT_V1) -> Cid:
    """Compute the CID that the content store or Kubo would assign to `data`."""
    return build_file(data, _discard, layout=layout).block_id.cid


def compute_root(leaves: list[BuiltFile]) -> BlockId:
    """Compute a file's root from its leaves' ids and sizes alone."""
    return FileBuilder(_discard).link(leaves).block_id


def _discard(_block_id: BlockId, _block: bytes) -> None:
    """Block sink that discards its input, for callers that need only the CID."""


@dataclass(frozen=True)
class Position:
    """The byte range of the file that a block and its descendants must fill exactly."""

    block_id: BlockId
    offset: int
    size: int | None  # as the parent declared; None for the root, which has no parent
    depth: int


@dataclass(frozen=True)
class Opened:
    """The content of a verified IPFS block: the file bytes that it holds, and the byte ranges of its child blocks."""

    data: bytes
    size: int
    children: tuple[Position, ...]


class Walk:
    """Validates the blocks of one file against the DAG limits. The caller chooses the order of traversal.

    Blocks are untrusted, so `open` checks each one before it is used. A repeated block counts once per position, so
    repetition cannot bypass the limits.
    """

    def __init__(self, root: BlockId, *, max_bytes: int, checks_hashes: bool = True) -> None:
        self._checks_hashes = checks_hashes
        self.root = Position(root, offset=0, size=None, depth=0)
        self._max_bytes = max_bytes
        self._positions = 1
        self._block_bytes = 0

    def open(self, position: Position, block: bytes) -> Opened:
        """Verify and parse the block at `position`. Raises Invalid(OVERSIZE | CID_MISMATCH | BAD_DAG | BAD_CID)."""
        if len(block) > MAX_BLOCK_BYTES:
            raise Invalid(Reason.OVERSIZE, "block is too large", cid=position.block_id.cid, length=len(block))
        self._enforce_byte_limit(block)
        if self._checks_hashes:
            validate_block(position.block_id, block)
        node = parse_node(block) if position.block_id.codec is Codec.DAG_PB else FileNode(block, len(block), (), ())
        self._validate_size(position, node.size)
        return Opened(node.data, node.size, self._compute_child_positions(position, node))

    def _enforce_byte_limit(self, block: bytes) -> None:
        """Reject DAGs whose blocks are mostly padding: 4096 such blocks would cost 8 GB for a one-byte file."""
        self._block_bytes += len(block)
        limit = self._max_bytes + MAX_BLOCK_BYTES
        if self._block_bytes > limit:
            raise Invalid(Reason.BAD_DAG, "blocks are far larger than the file", limit=limit)

    def _validate_size(self, position: Position, size: int) -> None:
        if size > self._max_bytes:
            raise Invalid(Reason.OVERSIZE, "file is too large", declared=size, limit=self._max_bytes)
        if position.size is not None and position.size != size:
            raise Invalid(
                Reason.BAD_DAG,
                "child's size is not as declared",
                cid=position.block_id.cid,
                declared=position.size,
                held=size,
            )

    def _compute_child_positions(self, position: Position, node: FileNode) -> tuple[Position, ...]:
        self._positions += len(node.links)
        if self._positions > MAX_BLOCKS:
            raise Invalid(Reason.BAD_DAG, "too many blocks", limit=MAX_BLOCKS)
        if node.links and position.depth == MAX_DEPTH:
            raise Invalid(Reason.BAD_DAG, "too deep", limit=MAX_DEPTH)
        children = []
        offset = position.offset + len(node.data)
        for link, size in zip(node.links, node.child_sizes, strict=True):
            children.append(Position(link.block_id, offset, size, position.depth + 1))
            offset += size
        return tuple(children)


class FileReader:
    """Assembles a file from blocks that arrive in any order. The caller does the I/O.

    Call `wanted()`, fetch those blocks (concurrently if you like) and `supply()` each one. Repeat until nothing is
    wanted, then call `content()`. No allocation exceeds `max_bytes`.
    """

    def __init__(
        self, root: BlockId, *, max_bytes: int, keeps_content: bool = True, checks_hashes: bool = True
    ) -> None:
        """If `keeps_content` is false, the reader only verifies blocks and discards their content.

        Turn `checks_hashes` off only if the source of the blocks has just checked them.
        """
        self.size = 0  # file size, known once the root block is supplied
        self._keeps_content = keeps_content
        self._walk = Walk(root, max_bytes=max_bytes, checks_hashes=checks_hashes)
        self._waiting: dict[BlockId, list[Position]] = {root: [self._walk.root]}
        self._buffer = io.BytesIO()  # `getvalue` avoids a copy, and a model can be 256 MiB

    def wanted(self) -> tuple[BlockId, ...]:
        """Return the distinct blocks to fetch next, or an empty tuple when the file is complete."""
        return tuple(self._waiting)

    def supply(self, block_id: BlockId, block: bytes) -> None:
        """Add a block listed by `wanted`.

        Raises Invalid if the block is corrupt, malformed or over a limit. The reader is then unusable.
        """
        for position in self._waiting.pop(block_id):
            opened = self._walk.open(position, block)
            if position.size is None:
                self.size = opened.size
                self._write(max(0, opened.size - 1), b"\0"[: opened.size])  # allocates the whole file
            self._write(position.offset, opened.data)
            for child in opened.children:
                self._waiting.setdefault(child.block_id, []).append(child)

    def content(self) -> bytes:
        """Return the assembled file. Call this only once `wanted` is empty."""
        if self._waiting:
            raise RuntimeError("file is not complete")
        return self._buffer.getvalue()

    def _write(self, offset: int, data: bytes) -> None:
        if self._keeps_content:
            self._buffer.seek(offset)
            self._buffer.write(data)


def iter_file(root: BlockId, get: BlockGetter, *, max_bytes: int) -> Iterator[bytes]:
    """Stream a file's bytes in order, holding one block in memory at a time.

    Raises Invalid if a block is corrupt, malformed or over a limit. Errors of `get` propagate.
    """
    walk = Walk(root, max_bytes=max_bytes)
    stack = [walk.root]
    while stack:
        position = stack.pop()
        opened = walk.open(position, get(position.block_id))
        if opened.data:
            yield opened.data
        stack.extend(reversed(opened.children))
