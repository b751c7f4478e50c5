"""The layout of a weight matrix, which is the same in a prepared base and in memory, for every CPU."""

from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.float_types import upcast_to_float32
from zarathustra.scoring.float32.reference import TINY, Array

PANEL: Final = 32  # outputs that are stored side by side: one term's 16-bit weights fill a cache line


@dataclass(frozen=True, eq=False)
class Matrix:
    """A linear layer's weights, with tiny values already flushed to zero.

    `panels[p, t, i]` is the weight of term t in output p · PANEL + i, as float32, float16, or the bits of a bfloat16
    in a uint16. Zeros fill the last panel.
    """

    panels: NDArray[Any]
    outputs: int
    bias: Array | None = None

    @property
    def terms(self) -> int:
        return int(self.panels.shape[1])


def count_panels(outputs: int) -> int:
    return -(-outputs // PANEL)


def pack_panels(weight: NDArray[Any]) -> NDArray[Any]:
    """Convert outputs × terms to the panels of a `Matrix`, in the same dtype, and flush them."""
    outputs, terms = weight.shape
    padded = np.zeros((count_panels(outputs) * PANEL, terms), weight.dtype)
    padded[:outputs] = weight
    padded[:outputs][np.abs(upcast_to_float32(weight)) < TINY] = 0
    return np.ascontiguousarray(padded.reshape(-1, PANEL, terms).swapaxes(1, 2))
