"""Array encoding between a Python evaluator and the model's worker. Little-endian, with no pickle or padding.

arrays   count u8 | array, …
array    type u8 (0: float64, 1: int64, 2: bool, in outputs only) | rank u8 | shape u32 × rank | data
"""

import math
import struct
from collections.abc import Sequence
from functools import lru_cache
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

ARRAY_HEADER = struct.Struct("<BB")
TYPES = (np.dtype("<f8"), np.dtype("<i8"), np.dtype("?"))
MAX_ARRAYS = 8  # an architecture's maximum number of inputs
MAX_RANK = 6  # including the batch dimension
CACHED_HEADERS = 64  # a simulator sends the same few shapes thousands of times

Array = NDArray[Any]


class MessageBuffer:
    """A reusable copy of a message, for later ones that differ only in the values. `arrays` are views of `body`."""

    def __init__(self, body: bytes, start: int) -> None:
        self.body = bytearray(body)
        self.arrays = parse_arrays(self.body, start)
        self._headers: list[tuple[bytes, int]] = []  # all bytes other than values, with their positions
        position, prefix_bytes = 0, start + 1
        for array in self.arrays:
            data_start = position + prefix_bytes + len(_encode_header(array.dtype, array.shape))
            self._headers.append((body[position:data_start], position))
            position, prefix_bytes = data_start + array.nbytes, 0

    def load(self, body: bytes) -> bool:
        """Take the values of a message if it has the same prefix, types and shapes, and return whether it has."""
        if len(body) != len(self.body):
            return False
        for header, position in self._headers:
            if not body.startswith(header, position):
                return False
        self.body[:] = body
        return True


def encode_arrays(prefix: bytes, arrays: Sequence[Array]) -> bytes:
    """Encode `prefix` and arrays of the `TYPES` as one message. They are joined only once to save memory."""
    parts = [prefix, bytes([len(arrays)])]
    for array in arrays:
        parts += _encode_header(array.dtype, array.shape), array.tobytes()
    return b"".join(parts)


@lru_cache(CACHED_HEADERS)
def _encode_header(dtype: np.dtype[Any], shape: tuple[int, ...]) -> bytes:
    return ARRAY_HEADER.pack(TYPES.index(dtype), len(shape)) + struct.pack(f"<{len(shape)}I", *shape)


def parse_arrays(body: bytes | bytearray, start: int) -> list[Array]:
    """Parse the arrays that begin at offset `start`, as views of `body`.

    Raises Invalid(BAD_SHAPE) if they are malformed or followed by extra bytes.
    """
    try:
        return _parse(body, start)
    except (struct.error, IndexError, ValueError, OverflowError) as error:
        raise Invalid(Reason.BAD_SHAPE, "arrays are malformed") from error


def _parse(body: bytes | bytearray, start: int) -> list[Array]:
    count, position = body[start], start + 1
    arrays: list[Array] = []
    if count > MAX_ARRAYS:
        raise ValueError("too many arrays")
    for _ in range(count):
        rank = body[position + 1]
        data_start = position + ARRAY_HEADER.size + 4 * rank
        dtype, shape, size = _parse_header(bytes(body[position:data_start]))
        position = data_start + size
        if position > len(body):
            raise ValueError("bytes are missing")
        arrays.append(np.ndarray(shape, dtype, body, data_start))
    if position != len(body):
        raise ValueError("bytes are left over")
    return arrays


@lru_cache(CACHED_HEADERS)
def _parse_header(header: bytes) -> tuple[np.dtype[Any], tuple[int, ...], int]:
    """Return an array's type, its shape, and its size in bytes."""
    type_number, rank = ARRAY_HEADER.unpack_from(header)
    if rank > MAX_RANK:
        raise ValueError("too many dimensions")
    dtype, shape = TYPES[type_number], struct.unpack_from(f"<{rank}I", header, ARRAY_HEADER.size)
    return dtype, shape, dtype.itemsize * math.prod(shape)
