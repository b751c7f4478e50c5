"""Measures the memory that an Arrow IPC file or stream declares, before Arrow decompresses it.

pyarrow shows these sizes only after it has allocated them, so they are read from the FlatBuffers metadata. The field
numbers are those of `File.fbs` and `Message.fbs` in Arrow's format specification.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from struct import calcsize, iter_unpack, unpack_from
from typing import Any, Final

import pyarrow as pa

from zarathustra.files.memory import ROW_BYTES

FOOTER_DICTIONARIES, FOOTER_BATCHES = 2, 3
MESSAGE_HEADER: Final = 2
DICTIONARY_DATA: Final = 1
BATCH_LENGTH, BATCH_NODES, BATCH_BUFFERS, BATCH_COMPRESSION = range(4)
EARLY_COMPRESSION: Final = b"ARROW:experimental_compression"  # how Arrow 0.17 declared it
FILE_END: Final = 10  # bytes: the footer's length, and "ARROW1"
ARRAY_BYTES: Final = 512  # Arrow's objects for one array, even an empty one


@dataclass(frozen=True)
class _FlatTable:
    """A table of FlatBuffers that starts at `start`."""

    content: bytes
    start: int

    def locate(self, field: int) -> int:
        """Return a field's position, or 0 if it is absent."""
        layout = self.start - unpack_from("<i", self.content, self.start)[0]
        slot = 4 + 2 * field
        is_listed = slot < unpack_from("<H", self.content, layout)[0]
        offset = unpack_from("<H", self.content, layout + slot)[0] if is_listed else 0
        return self.start + offset if offset else 0

    def read_integer(self, field: int) -> int:
        return unpack_from("<q", self.content, position)[0] if (position := self.locate(field)) else 0

    def read_table(self, field: int) -> "_FlatTable":
        return _FlatTable(self.content, _follow(self.content, self.locate(field)))

    def read_structs(self, field: int, layout: str) -> list[tuple[Any, ...]]:
        if not (position := self.locate(field)):
            return []
        start = _follow(self.content, position) + 4
        (count,) = unpack_from("<I", self.content, start - 4)
        return list(iter_unpack(layout, self.content[start : start + count * calcsize(layout)]))


def _follow(content: bytes, position: int) -> int:
    return position + int(unpack_from("<I", content, position)[0])


def iter_batch_sizes(content: bytes) -> Iterator[int]:
    """Yield the bytes that each batch of rows and each dictionary takes once it is read."""
    for message in _iter_messages(content):
        if message.type in ("record batch", "dictionary"):
            yield _measure_message(message)


def _iter_messages(content: bytes) -> Iterator[pa.ipc.Message]:
    if content.startswith(b"\xff"):
        yield from pa.ipc.MessageReader.open_stream(content)
        return
    (footer_bytes,) = unpack_from("<i", content, len(content) - FILE_END)
    footer = _FlatTable(content, _follow(content, len(content) - FILE_END - footer_bytes))
    for field in (FOOTER_DICTIONARIES, FOOTER_BATCHES):
        for (offset,) in footer.read_structs(field, "<q16x"):
            yield pa.ipc.read_message(pa.py_buffer(content)[offset:])


def _measure_message(message: pa.ipc.Message) -> int:
    metadata = message.metadata.to_pybytes()
    batch = _FlatTable(metadata, _follow(metadata, 0)).read_table(MESSAGE_HEADER)
    if message.type == "dictionary":
        batch = batch.read_table(DICTIONARY_DATA)
    buffers = batch.read_structs(BATCH_BUFFERS, "<qq")
    sizes = [length for _, length in buffers]
    if batch.locate(BATCH_COMPRESSION) or EARLY_COMPRESSION in metadata:
        # A buffer starts with its decompressed size, or with -1 if compression would not have helped.
        sizes = [max(length, unpack_from("<q", message.body, offset)[0]) for offset, length in buffers if length]
    lengths = [abs(length) for (length,) in batch.read_structs(BATCH_NODES, "<q8x")]
    value_bytes = max(
        sum(map(abs, sizes)), sum(lengths)
    )  # nulls and booleans take less than a byte until they are used
    return value_bytes + len(lengths) * ARRAY_BYTES + abs(batch.read_integer(BATCH_LENGTH)) * ROW_BYTES
