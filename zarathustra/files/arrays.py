"""Encodes and decodes NumPy arrays and torch tensors as safetensors files.

The safetensors library writes raw memory, which would scramble a transposed array, so arrays are made contiguous first.
Unsupported dtypes are cast if that changes no value.
"""

from collections.abc import Mapping
from mmap import ACCESS_READ, mmap
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final, cast

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import describe_content, read_file
from zarathustra.formats.tensor_file import LENGTH_BYTES, find_shapes, read_tensors

PARAMETERS: Final = (np.dtype(np.float32),)
DATA: Final = tuple(map(np.dtype, (np.float32, np.float16, np.uint8, np.int64)))  # see `formats.evaluators.data_set`
# Operators read these too. Other data sets are widened, because a Python evaluator's arithmetic depends on the type.
COMPACT_DATA: Final = (*DATA, np.dtype(np.uint16), np.dtype(np.int32))
EVALUATOR_9_DATA: Final = (*COMPACT_DATA, np.dtype(np.int16))
MAX_UNMAPPED_BYTES: Final = 1 << 30
ADVICE: Final = "`zarathustra project init --data` (`create_competition` in Python) makes one from a table"
_UPPER_HALF: Final = np.dtype([("upper_half", "<u2")])  # bfloat16, which NumPy lacks, is the upper half of a float32
DTYPES: Final = MappingProxyType(
    {
        **{f"F{size * 8}": np.dtype(f"<f{size}") for size in (2, 4, 8)},
        **{f"{kind.upper()}{size * 8}": np.dtype(f"<{kind}{size}") for size in (1, 2, 4, 8) for kind in "iu"},
        "C64": np.dtype("<c8"),
        "BOOL": np.dtype(bool),
        "BF16": _UPPER_HALF,
    }
)


def is_safetensors(content: bytes) -> bool:
    """Return whether a file starts like safetensors: a header length, followed by an opening brace."""
    return content[LENGTH_BYTES - 1 : LENGTH_BYTES + 1] == b"\0{"


def decode_arrays(content: bytes) -> dict[str, NDArray[Any]]:
    """Return the arrays of a safetensors file by name, whatever their dtype.

    Raises Invalid if the file is malformed.
    """
    found = read_tensors(content, find_shapes(content), DTYPES)
    return {
        name: _bfloat16_to_float32(values) if values.dtype == _UPPER_HALF else values for name, values in found.items()
    }


def map_array_file(path: Path) -> dict[str, NDArray[Any]]:
    """Return the arrays of a safetensors file as a memory map, which is closed with the last one. Raises Invalid."""
    try:
        with path.open("rb") as file:
            content = cast("bytes", mmap(file.fileno(), 0, access=ACCESS_READ))
    except (OSError, ValueError):  # it is missing or empty, or its file system cannot map it
        content = read_file(path, max_bytes=MAX_UNMAPPED_BYTES)
    return decode_arrays(content)


def _bfloat16_to_float32(values: NDArray[Any]) -> NDArray[np.float32]:
    bits: NDArray[np.uint32] = values["upper_half"].astype("<u4") << 16
    return bits.view(np.float32)


def encode_data_set(arrays: Mapping[str, Any]) -> bytes:
    """Return NumPy arrays or torch tensors as the safetensors file that a project takes as its data set.

    Args:
        arrays: The arrays by name. The first axis of each has one entry per sample.

    Raises:
        Invalid: An array is not numeric, or cannot be cast to float32, float16, uint8 or int64 without loss.
    """
    try:
        return encode_arrays(arrays, DATA)
    except Invalid as error:
        raise Invalid(Reason.BAD_DATA, error.message, **error.details) from error


def normalise_data_set(content: bytes, *, is_compact: bool = False, allows_int16: bool = False) -> bytes:
    """Cast a data set file to the dtypes that operators accept. A file that has them is returned unchanged.

    Raises Invalid(BAD_DATA) if the file is not safetensors, and Invalid if an array cannot be cast without loss.
    """
    if not is_safetensors(content):
        raise Invalid(Reason.BAD_DATA, f"found {describe_content(content)}, expected a safetensors file; {ADVICE}")
    arrays = decode_arrays(content)
    compact = EVALUATOR_9_DATA if allows_int16 else COMPACT_DATA
    kept = compact if is_compact else DATA
    return content if all(values.dtype in kept for values in arrays.values()) else encode_data_set(arrays)


def encode_arrays(arrays: Mapping[str, Any], dtypes: tuple[np.dtype[Any], ...]) -> bytes:
    """Encode arrays or tensors as a safetensors file. Raises Invalid(BAD_SHAPE) if one fits no allowed dtype."""
    return bytes(save({name: _cast_losslessly(name, to_array(values), dtypes) for name, values in arrays.items()}))


def to_array(values: Any) -> NDArray[Any]:
    """Convert an array or a torch tensor on any device to a NumPy array, which may not be contiguous."""
    if not hasattr(values, "detach"):
        return np.asarray(values)
    tensor = values.detach().cpu()
    if tensor.is_floating_point() and tensor.element_size() < 4:  # NumPy has no bfloat16
        tensor = tensor.float()
    found: NDArray[Any] = tensor.numpy()
    return found


def to_real_array(values: Any) -> NDArray[Any]:
    """Return a tensor or an array as a dense array, in which a complex number is a last axis of two."""
    array = to_array(values.to_dense().resolve_conj().resolve_neg() if hasattr(values, "detach") else values)
    return np.stack([array.real, array.imag], -1) if array.dtype.kind == "c" else array


def _cast_losslessly(name: str, values: NDArray[Any], dtypes: tuple[np.dtype[Any], ...]) -> NDArray[Any]:
    """Return a C-contiguous array in its own dtype if that is allowed, or else in the first that loses no value."""
    if values.dtype.kind not in "fiub":
        raise Invalid(Reason.BAD_SHAPE, "the tensor is not numeric", name=name, dtype=values.dtype)
    if values.dtype in dtypes:
        return np.asarray(values, values.dtype.newbyteorder("="), order="C")
    for dtype in dtypes if values.dtype.kind == "f" else dtypes[::-1]:
        with np.errstate(over="ignore", invalid="ignore"):
            converted = np.asarray(values, dtype, order="C")
            if np.array_equal(converted.astype(values.dtype), values, equal_nan=values.dtype.kind == "f"):
                return converted
    raise Invalid(
        Reason.BAD_SHAPE,
        f"values would be rounded; if that is fine, save array.astype('{dtypes[0]}'), or tensor.float()",
        name=name,
        dtype=values.dtype,
    )
