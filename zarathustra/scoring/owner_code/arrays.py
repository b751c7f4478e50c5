"""Array encoding between a Python evaluator and the model's worker. Little-endian, with no pickle or padding.

arrays   count u8 | array, …
array    type u8 (0: float64, 1: int64, 2: bool, in outputs only) | rank u8 | shape u32 × rank | data
"""

import math
import struct
from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

ARRAY_HEADER = struct.Struct("<BB")
TYPES = (np.dtype("<f8"), np.dtype("<i8"), np.dtype("?"))
MAX_ARRAYS = 8  # an architecture's maximum number of inputs
MAX_RANK = 6  # including the batch dimension

Array = NDArray[Any]


def encode_arrays(prefix: bytes, arrays: Sequence[Array]) -> bytes:
    """Encode `prefix` and arrays of the `TYPES` as one message. They are joined only once to save memory."""
    parts = [prefix, bytes([len(arrays)])]
    for array in arrays:
        parts.append(ARRAY_HEADER.pack(TYPES.index(array.dtype), array.ndim))
        parts.append(struct.pack(f"<{array.ndim}I", *array.shape))
        parts.append(array.tobytes())
    return b"".join(parts)


def parse_arrays(body: bytes, start: int) -> list[Array]:
    """Parse the arrays that begin at offset `start`, as read-only views of `body`.

    Raises Invalid(BAD_SHAPE) if they are malformed or followed by extra bytes.
    """
    try:
        return _parse(body, start)
    except (struct.error, IndexError, ValueError, OverflowError) as error:
        raise Invalid(Reason.BAD_SHAPE, "arrays are malformed") from error


def _parse(body: bytes, start: int) -> list[Array]:
    count, position, arrays = body[start], start + 1, list[Array]()
    if count > MAX_ARRAYS:
        raise ValueError("too many arrays")
    for _ in range(count):
        type_number, rank = ARRAY_HEADER.unpack_from(body, position)
        if rank > MAX_RANK:
            raise ValueError("too many dimensions")
        shape = struct.unpack_from(f"<{rank}I", body, position + ARRAY_HEADER.size)
        position += ARRAY_HEADER.size + 4 * rank
        arrays.append(np.frombuffer(body, TYPES[type_number], math.prod(shape), position).reshape(shape))
        position += arrays[-1].nbytes
    if position != len(body):
        raise ValueError("bytes are left over")
    return arrays
