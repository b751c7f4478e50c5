"""NumPy's own random generator and math functions, used for samples and targets with the `cpu` and `cuda` engines.

Their last bits depend on the CPU and the NumPy version, so operators pin both.
"""

from collections.abc import Mapping

import numpy as np

from zarathustra.formats.evaluators.elementwise import TARGET_FUNCTIONS, Function

PINNED_FUNCTIONS: Mapping[str, Function] = {
    **TARGET_FUNCTIONS,
    "sin": np.sin,
    "cos": np.cos,
    "exp": np.exp,
    "log": np.log,
    "tanh": np.tanh,
    "min": np.minimum,
    "max": np.maximum,
}


def open_generator(key: int) -> np.random.Generator:
    """Return a NumPy Philox generator seeded with a 128-bit key."""
    return np.random.Generator(np.random.Philox(key=key))
