"""The operations from which the decoder is built. NumPy, C and a GPU each implement them, with the same bits.

`reference.ReferenceKernels` defines the arithmetic. An array may be at a device's address, so the decoder only slices
arrays, and moves data with `write` and `read`. Floats are rows × columns, and a slice of columns keeps its row stride.
A bound call reads all that changes between steps from arrays, so it can be repeated. No kernel checks an index.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, Protocol, TypeAlias

import numpy as np
from numpy.typing import NDArray

from zarathustra.scoring.decoder.matrix import Matrix
from zarathustra.scoring.float32.arena import Call
from zarathustra.scoring.float32.reference import Array

Integers: TypeAlias = NDArray[np.int32]

SLOT_BLOCK: Final = 16  # a cache has a multiple of this many slots
LOGIT_CHUNK: Final = 1024  # logits whose exponentials are added in float32; the chunks' sums are added in float64
NO_TOKEN: Final = -1  # the choice of a row that has a non-finite logit


@dataclass(frozen=True)
class Rows:
    """Where the rows of a pass are in their texts, and where those texts are in the cache.

    The key and value of position p in the text of row r are in the slot `slots[starts[r] + p]`. Texts with a common
    prefix name the same slots for it. A pass may repeat its last row as padding.
    """

    positions: Integers
    starts: Integers
    slots: Integers


@dataclass(frozen=True)
class Cache:
    """The keys and values of one layer, each allocated as slots × (key heads · head size).

    Only the kernels access them, so they may arrange the floats of each array in any order.
    """

    keys: Array
    values: Array
    head_size: int


class DecoderKernels[Weights](Protocol):
    """A device that runs the decoder. `Weights` is its handle of a matrix. Only one thread may use it."""

    @property
    def name(self) -> str: ...

    @property
    def max_rows(self) -> int:
        """The most rows (tokens) in one pass."""

    @property
    def cache_bytes(self) -> int:
        """The budget for one decoder's keys and values. A decoder exceeds it only if one text needs more."""

    def pad_rows(self, count: int) -> int:
        """Return the size of the pass that computes `count` rows. Few sizes suit a device on which `join` is slow."""

    def allocate(self, shape: tuple[int, ...], dtype: type[np.float32 | np.int32]) -> NDArray[Any]:
        """Return a contiguous array of zeros."""

    def write(self, target: NDArray[Any], values: NDArray[Any]) -> None:
        """Copy host values of the same shape into a contiguous array."""

    def read(self, x: NDArray[Any]) -> NDArray[Any]:
        """Return a copy of a contiguous array on the host, once all earlier calls have finished."""

    def load_matrix(self, matrix: Matrix) -> Weights:
        """Make a matrix available to products. All decoders of a base pass the same objects, which are hashable."""

    def join(self, calls: Sequence[Call]) -> Call:
        """Return one call that makes these calls in order."""

    def bind_embedding(self, tokens: Integers, table: Weights, y: Array) -> Call:
        """Set each row of y to the weights of the output that its token names."""

    def bind_take(self, x: Array, indices: Integers, y: Array) -> Call:
        """Set y to the rows `indices` of x."""

    def bind_norm(self, x: Array, weight: Array, epsilon: float, y: Array) -> Call:
        """Apply RMSNorm to each group of `len(weight)` columns. y may be x."""

    def bind_product(self, x: Array, weights: Weights, y: Array, *, accumulate: bool = False) -> Call:
        """Multiply x by a matrix. A sum starts as y with `accumulate`, and otherwise as the matrix's bias or zero."""

    def bind_rotation(self, qkv: Array, cosines: Array, sines: Array, rows: Rows, cache: Cache) -> Call:
        """Rotate the queries of `qkv` in place, and write its rotated keys and its values to the cache.

        The tables are positions × head size / 2. The keys in `qkv` are undefined afterwards.
        """

    def bind_attention(self, queries: Array, rows: Rows, cache: Cache, y: Array) -> Call:
        """Let each row attend to its text up to its own position. Neighbouring query heads share a key head."""

    def bind_gate(self, x: Array, y: Array) -> Call:
        """Set y to SiLU of the left half of x, times the right half."""

    def bind_add(self, x: Array, y: Array) -> Call:
        """Add x to y."""

    def bind_argmax(self, logits: Array, y: Integers) -> Call:
        """Write the first column of each row's maximum, or NO_TOKEN if the row has a NaN or an infinity."""

    def bind_exponentials(self, logits: Array, targets: Integers, y: Array) -> Call:
        """Write each row's maximum, its target's logit, and Σ exp(logit - maximum) for each LOGIT_CHUNK columns."""
