"""Reads the Universal Binary JSON that XGBoost writes. Unlike in its text dump, arrays need no parsing."""

from io import BytesIO
from typing import Any, Final

import numpy as np

NUMBERS: Final = {
    marker.encode(): np.dtype(f">{name}")
    for marker, name in zip("iUIlLdD", ("i1", "u1", "i2", "i4", "i8", "f4", "f8"), strict=True)
}
CONSTANTS: Final = {b"Z": None, b"T": True, b"F": False}


def parse_ubjson(content: bytes) -> Any:
    """Return a document, with its typed arrays as NumPy arrays. Raises LookupError or ValueError if it is malformed."""
    stream = BytesIO(content)
    return _read_value(stream, stream.read(1))


def _read_value(stream: BytesIO, marker: bytes) -> Any:
    if marker == b"{":
        markers = iter(lambda: stream.read(1), b"}")
        return {_read_string(stream, one): _read_value(stream, stream.read(1)) for one in markers}
    if marker == b"[":
        return _read_array(stream)
    if marker == b"S":
        return _read_string(stream, stream.read(1))
    return CONSTANTS[marker] if marker in CONSTANTS else _read_numbers(stream, marker, 1).item()


def _read_array(stream: BytesIO) -> Any:
    """Read an array that states its length after "#", and may state its type after "$"."""
    kind = stream.read(2)[:1] if stream.read(1) == b"$" else None
    count = _read_length(stream, stream.read(1))
    return _read_numbers(stream, kind, count) if kind else [_read_value(stream, stream.read(1)) for _ in range(count)]


def _read_numbers(stream: BytesIO, marker: bytes, count: int) -> Any:
    dtype = NUMBERS[marker]
    return np.frombuffer(stream.read(count * dtype.itemsize), dtype, count).astype(dtype.type)


def _read_string(stream: BytesIO, marker: bytes) -> str:
    return stream.read(_read_length(stream, marker)).decode()


def _read_length(stream: BytesIO, marker: bytes) -> int:
    return int.from_bytes(stream.read(NUMBERS[marker].itemsize))
