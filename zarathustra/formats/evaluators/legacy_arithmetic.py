"""What draws and targets are computed with if the engine is `cpu` or `cuda`: numpy's own functions.

Their last bits depend on processor and version, so operators pin both.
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
    """Return the random numbers of one key of 128 bits."""
    return np.random.Generator(np.random.Philox(key=key))
