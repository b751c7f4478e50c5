"""The floating-point types in which weights are stored, by their names in safetensors."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.tensor_file import Dtypes

# numpy has no bfloat16: its bits are read as integers.
DTYPES: Dtypes = {"F32": np.dtype("<f4"), "F16": np.dtype("<f2"), "BF16": np.dtype("<u2")}
HALVES = np.arange(2**16, dtype=np.uint16).view(np.float16).astype(np.float32)  # every float16, by its bits


def upcast_to_float32(values: NDArray[Any]) -> NDArray[np.float32]:
    """Convert float16 or bfloat16 values to float32, which is lossless."""
    if values.dtype == DTYPES["BF16"]:  # the upper half of a float32
        bits: NDArray[np.uint32] = np.left_shift(values, 16, dtype=np.uint32)
        return bits.view(np.float32)
    if values.dtype == DTYPES["F16"]:  # NumPy's own conversion is six times as slow on denormal numbers
        return np.asarray(HALVES[values.view("<u2")])
    return values.astype(np.float32, copy=False)
