"""NumPy implementation of the decoder's kernels. It defines their bits, by the rules of `float32.reference`."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.float_types import upcast_to_float32
from zarathustra.scoring.decoder.kernels import LOGIT_CHUNK, NO_TOKEN, Cache, Integers, Rows
from zarathustra.scoring.decoder.matrix import PANEL, Matrix
from zarathustra.scoring.float32.arena import Call, allocate_aligned
from zarathustra.scoring.float32.reference import (
    ONE,
    Array,
    Kernels,
    add_up,
    compute_attention_scale,
    exp,
    flush,
    fma,
    multiply,
)

MAX_ROWS: Final = 132  # one block of the C product; a larger pass only needs more memory
CACHE_BYTES: Final = 2**29

_FLOAT32: Final = Kernels()


class ReferenceKernels:
    """`DecoderKernels` in NumPy, where their docstrings are. Far slower than the C kernels."""

    name = "numpy"

    def __init__(self, *, max_rows: int = MAX_ROWS, cache_bytes: int = CACHE_BYTES) -> None:
        self.max_rows, self.cache_bytes = max_rows, cache_bytes

    def pad_rows(self, count: int) -> int:
        return count

    def allocate(self, shape: tuple[int, ...], dtype: type[np.float32 | np.int32]) -> NDArray[Any]:
        return allocate_aligned(int(np.prod(shape))).view(dtype).reshape(shape)

    def write(self, target: NDArray[Any], values: NDArray[Any]) -> None:
        target[...] = values

    def read(self, x: NDArray[Any]) -> NDArray[Any]:
        return x.copy()

    def load_matrix(self, matrix: Matrix) -> Matrix:
        return matrix

    def join(self, calls: Sequence[Call]) -> Call:
        return partial(_call_all, tuple(calls))

    def bind_embedding(self, tokens: Integers, table: Matrix, y: Array) -> Call:
        return _bind(y, lambda: upcast_to_float32(table.panels[tokens // PANEL, :, tokens % PANEL]))

    def bind_take(self, x: Array, indices: Integers, y: Array) -> Call:
        return _bind(y, lambda: x[indices])

    def bind_norm(self, x: Array, weight: Array, epsilon: float, y: Array) -> Call:
        normalize = partial(_FLOAT32.normalize, bias=np.zeros_like(weight), epsilon=epsilon, is_centered=False)
        return _bind(y, lambda: normalize(x.reshape(-1, len(weight)), weight).reshape(y.shape))

    def bind_product(self, x: Array, weights: Matrix, y: Array, *, accumulate: bool = False) -> Call:
        bias = 0 if weights.bias is None else weights.bias
        return _bind(y, lambda: flush(multiply(x, _unpack(weights), y if accumulate else bias)))

    def bind_rotation(self, qkv: Array, cosines: Array, sines: Array, rows: Rows, cache: Cache) -> Call:
        return partial(_rotate, qkv, cosines, sines, rows, cache)

    def bind_attention(self, queries: Array, rows: Rows, cache: Cache, y: Array) -> Call:
        return _bind(y, lambda: _attend(queries, rows, cache))

    def bind_gate(self, x: Array, y: Array) -> Call:
        gate, up = np.hsplit(x, 2)
        return _bind(y, lambda: flush(_FLOAT32.activate("SiLU", gate) * up))

    def bind_add(self, x: Array, y: Array) -> Call:
        return _bind(y, lambda: flush(x + y))

    def bind_argmax(self, logits: Array, y: Integers) -> Call:
        return _bind(y, lambda: np.where(np.isfinite(logits).all(axis=1), logits.argmax(axis=1), NO_TOKEN))

    def bind_exponentials(self, logits: Array, targets: Integers, y: Array) -> Call:
        return _bind(y, lambda: _sum_exponentials(logits, targets))


def _bind(y: NDArray[Any], compute: Callable[[], NDArray[Any]]) -> Call:
    return lambda: np.copyto(y, compute())


@np.errstate(all="ignore")  # an adapter may overflow
def _call_all(calls: Sequence[Call]) -> None:
    for call in calls:
        call()


def _unpack(matrix: Matrix) -> Array:
    """Return the weights as terms × outputs."""
    return upcast_to_float32(matrix.panels).swapaxes(0, 1).reshape(matrix.terms, -1)[:, : matrix.outputs]


def _rotate(qkv: Array, cosines: Array, sines: Array, rows: Rows, cache: Cache) -> None:
    key_width, slots = cache.keys.shape[1], rows.slots[rows.starts + rows.positions]
    queries_and_keys, values = qkv[:, :-key_width], qkv[:, -key_width:]
    queries_and_keys[...] = _FLOAT32.rotate(queries_and_keys[None], cosines[rows.positions], sines[rows.positions])[0]
    cache.keys[slots], cache.values[slots] = queries_and_keys[:, -key_width:], values


def _attend(queries: Array, rows: Rows, cache: Cache) -> Array:
    """Compute what `float32.reference.Kernels.attend` does, for rows that each see another number of keys."""
    size, key_heads = cache.head_size, cache.keys.shape[1] // cache.head_size
    positions = np.arange(rows.positions.max() + 1)
    slots = rows.slots[rows.starts[:, None] + np.minimum(positions, rows.positions[:, None])]
    is_visible = (positions <= rows.positions[:, None])[:, None, None]  # rows × key heads × query heads × positions
    keys, values = (x[slots].reshape(*slots.shape, key_heads, size) for x in (cache.keys, cache.values))
    heads = queries.reshape(len(queries), key_heads, -1, size)
    scores = flush(multiply(heads, keys.transpose(0, 2, 3, 1), 0))
    largest = np.where(is_visible, scores, -np.inf).max(axis=-1, keepdims=True)
    weights = np.where(is_visible, flush(exp((scores - largest) * compute_attention_scale(size))), 0)
    mixed = np.zeros_like(heads)
    for position in positions:
        added = fma(weights[..., position, None], values[:, position, :, None], mixed)
        mixed = np.where(is_visible[..., position, None], added, mixed)
    return flush(mixed * (ONE / add_up(weights))).reshape(queries.shape)


def _sum_exponentials(logits: Array, targets: Integers) -> Array:
    largest = logits.max(axis=1, keepdims=True)
    powers = flush(exp(logits - largest))
    sums = [add_up(powers[:, start : start + LOGIT_CHUNK]) for start in range(0, logits.shape[1], LOGIT_CHUNK)]
    return np.hstack([largest, np.take_along_axis(logits, targets[:, None], axis=1), *sums])
