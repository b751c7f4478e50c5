"""Strict reader for safetensors files, which hold weights and data sets.

    header length  u64, little-endian
    header         JSON: {"<name>": {"dtype": "F32", "shape": […], "data_offsets": [from, to]}, …}
    data           the tensors' bytes, without gaps or overlaps

`__metadata__` maps strings to strings. It holds a model file's graph, a test set's release key, or a salt.

The safetensors library accepts extra tensors and 90 MB headers, whereas this reader requires exactly the expected
tensors. It also rejects everything that the library rejects, so other tools can load any file that operators accept.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from math import prod
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import expect_object, parse_object, validate_keys

MAX_HEADER_BYTES = 1024 * 1024  # a huge header would cost seconds of JSON parsing before the first tensor
LENGTH_BYTES = 8  # size of the header-length prefix
MAX_RANK = 6

Shape = tuple[int, ...]
Dtypes = Mapping[str, np.dtype[Any]]  # allowed safetensors dtype names, and their NumPy dtypes


@dataclass(frozen=True)
class _HeaderEntry:
    """One tensor's entry in a safetensors header: its dtype, shape and byte range."""

    name: str
    dtype: np.dtype[Any]
    shape: Shape
    start: int
    stop: int


def read_tensors(
    raw: bytes, expected: Mapping[str, Shape], dtypes: Dtypes | Callable[[str], Dtypes]
) -> dict[str, NDArray[Any]]:
    """Return the tensors in `raw` by name, as read-only views of it. Their values are not checked.

    Raises Invalid(BAD_HEADER) if the file is malformed, Invalid(BAD_SHAPE) unless it has exactly the expected names and
    shapes, in one of `dtypes`, which can depend on the name.
    """
    header, data = _split_header_and_data(raw)
    _parse_metadata(header.pop("__metadata__", {}))
    if set(header) != set(expected):
        found, wanted = sorted(set(header) - set(expected)), sorted(set(expected) - set(header))
        raise Invalid(
            Reason.BAD_SHAPE, "tensor names differ", found=_truncate_names(found), wanted=_truncate_names(wanted)
        )

    places = [
        _parse_entry(name, entry, expected[name], dtypes(name) if callable(dtypes) else dtypes)
        for name, entry in header.items()
    ]
    _validate_contiguous(places, len(data))
    return {
        place.name: np.frombuffer(data[place.start : place.stop], place.dtype).reshape(place.shape) for place in places
    }


def read_metadata(raw: bytes) -> dict[str, str]:
    """Return a file's `__metadata__`. Raises Invalid(BAD_HEADER)."""
    return _parse_metadata(_split_header_and_data(raw)[0].get("__metadata__", {}))


def count_data_bytes(raw: bytes) -> int:
    """Return the size of a file's tensors, without its header."""
    return len(_split_header_and_data(raw)[1])


def read_list_note(raw: bytes, name: str) -> list[object] | None:
    """Return a JSON list from a file's metadata, or None if it is missing or malformed. Operators accept any text."""
    with suppress(Invalid, KeyError, ValueError, RecursionError):
        if isinstance(entries := json.loads(read_metadata(raw)[name]), list):
            return entries
    return None


def add_metadata(raw: bytes, entries: Mapping[str, str]) -> bytes:
    """Return the file with these entries in its `__metadata__`. Raises Invalid(BAD_HEADER)."""
    header, data = _split_header_and_data(raw)
    metadata = {**_parse_metadata(header.pop("__metadata__", {})), **entries}
    text = json.dumps({"__metadata__": metadata, **header}, separators=(",", ":")).encode()
    text += b" " * (-len(text) % LENGTH_BYTES)  # keeps the tensors aligned
    return b"".join((len(text).to_bytes(LENGTH_BYTES, "little"), text, data))


def have_same_tensors(raw: bytes, other: bytes) -> bool:
    """Return whether two files differ at most in their metadata. Raises Invalid(BAD_HEADER)."""
    return find_shapes(raw) == find_shapes(other) and _split_header_and_data(raw)[1] == _split_header_and_data(other)[1]


def find_shapes(raw: bytes) -> dict[str, Shape]:
    """Return the tensor shapes in a file's header, for callers that do not know them. Raises Invalid(BAD_HEADER)."""
    header, _ = _split_header_and_data(raw)
    header.pop("__metadata__", None)
    shapes: dict[str, Shape] = {}
    for name, entry in header.items():
        shape = _parse_integers(entry.get("shape")) if isinstance(entry, dict) else None
        if shape is None or len(shape) > MAX_RANK or min(shape, default=1) < 1:
            raise Invalid(Reason.BAD_HEADER, "tensor needs a shape of at most 6 positive sizes", name=name)
        shapes[name] = shape
    return shapes


def _truncate_names(names: Sequence[str]) -> list[str]:
    return [name[:64] for name in names[:4]]


def _split_header_and_data(raw: bytes) -> tuple[dict[str, object], memoryview]:
    length = int.from_bytes(raw[:LENGTH_BYTES], "little")
    if LENGTH_BYTES + length > len(raw):
        raise Invalid(Reason.BAD_HEADER, "file is truncated, or is not a safetensors file", length=length)
    if raw[LENGTH_BYTES : LENGTH_BYTES + 1] != b"{":
        raise Invalid(Reason.BAD_HEADER, "header does not start with {")
    try:
        header = parse_object(raw[LENGTH_BYTES : LENGTH_BYTES + length], max_bytes=MAX_HEADER_BYTES)
    except Invalid as error:
        raise Invalid(Reason.BAD_HEADER, "parse header", cause=error.message) from error
    return header, memoryview(raw)[LENGTH_BYTES + length :]


def _parse_metadata(value: object) -> dict[str, str]:
    if not isinstance(value, dict) or not all(isinstance(text, str) for text in value.values()):
        raise Invalid(Reason.BAD_HEADER, "__metadata__ does not map strings to strings")
    return value


def _parse_entry(name: str, value: object, shape: Shape, dtypes: Dtypes) -> _HeaderEntry:
    try:
        entry = expect_object(value, "a tensor")
        validate_keys(entry, "a tensor", required=("dtype", "shape", "data_offsets"))
    except Invalid as error:
        raise Invalid(Reason.BAD_HEADER, "parse tensor entry", name=name) from error
    dtype = entry["dtype"]
    if not isinstance(dtype, str) or dtype not in dtypes:
        raise Invalid(Reason.BAD_SHAPE, f"tensor's dtype is not one of {', '.join(dtypes)}", name=name)
    if (found := _parse_integers(entry["shape"])) != shape:
        raise Invalid(Reason.BAD_SHAPE, "tensor has a different shape", name=name, found=str(found)[:64], wanted=shape)
    offsets = _parse_integers(entry["data_offsets"])
    if offsets is None or len(offsets) != 2:
        raise Invalid(Reason.BAD_HEADER, "data_offsets are not two integers", name=name)
    start, stop = offsets
    if stop - start != dtypes[dtype].itemsize * prod(shape):
        raise Invalid(Reason.BAD_HEADER, "data_offsets do not span the shape", name=name)
    return _HeaderEntry(name, dtypes[dtype], shape, start, stop)


def _parse_integers(value: object) -> Shape | None:
    """Return a list of integers as a tuple, or None for anything else: neither 1.0 nor True is the integer 1."""
    if not isinstance(value, list) or not all(type(item) is int for item in value):
        return None
    return tuple(value)


def _validate_contiguous(places: list[_HeaderEntry], length: int) -> None:
    """Raise Invalid unless the tensors cover the data exactly: a gap hides bytes, an overlap uses them twice."""
    end = 0
    for place in sorted(places, key=lambda place: place.start):
        if place.start != end:
            raise Invalid(Reason.BAD_HEADER, "tensors leave a gap or overlap", name=place.name)
        end = place.stop
    if end != length:
        why = "data and tensors differ in length: was the download cut off?"
        raise Invalid(Reason.BAD_HEADER, why, length=length, expected=end)
