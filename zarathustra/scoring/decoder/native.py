"""The decoder's kernels in C. As in `float32.native`, every size is read from the shape of an array, and checked."""

import mmap
from math import prod
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.float_types import DTYPES
from zarathustra.scoring.decoder.kernels import LOGIT_CHUNK, SLOT_BLOCK, Cache, Integers, Rows
from zarathustra.scoring.decoder.matrix import PANEL, Matrix, count_panels
from zarathustra.scoring.decoder.reference import CACHE_BYTES, MAX_ROWS, ReferenceKernels
from zarathustra.scoring.float32.arena import Call, allocate_aligned
from zarathustra.scoring.float32.native import FLOAT_BYTES, NativeKernels, Sizes, find_libraries, to_sizes
from zarathustra.scoring.float32.reference import Array, compute_attention_scale

_PRECISIONS: Final = {DTYPES["F32"]: 0, DTYPES["F16"]: 1, DTYPES["BF16"]: 2}  # the C enum `Precision`


def load_decoder_kernels(*, max_rows: int = MAX_ROWS, cache_bytes: int = CACHE_BYTES) -> ReferenceKernels:
    """Return the fastest kernels for this CPU: a compiled library, or else the far slower NumPy reference."""
    if libraries := find_libraries():
        return NativeDecoderKernels(libraries[0], max_rows=max_rows, cache_bytes=cache_bytes)
    return ReferenceKernels(max_rows=max_rows, cache_bytes=cache_bytes)


class NativeDecoderKernels(ReferenceKernels):
    """`DecoderKernels` from a compiled library. The embedding and `take` only copy, and stay in NumPy."""

    def __init__(self, library: Path, *, max_rows: int = MAX_ROWS, cache_bytes: int = CACHE_BYTES) -> None:
        super().__init__(max_rows=max_rows, cache_bytes=cache_bytes)
        native = NativeKernels(library)
        self.name, self._bind = native.name, native.bind
        self._packed_rows = allocate_aligned(self._measure("measure_projection"))
        self._scores = allocate_aligned(0)

    def allocate(self, shape: tuple[int, ...], dtype: type[np.float32 | np.int32]) -> NDArray[Any]:
        # NumPy would ask for huge pages. Each head has its own part of the cache, so one token would then touch it all.
        try:
            memory = mmap.mmap(-1, FLOAT_BYTES * prod(shape), mmap.MAP_PRIVATE)
        except OSError as error:
            raise MemoryError(f"no memory for the decoder's array of the shape {shape}") from error
        return np.frombuffer(memory, dtype).reshape(shape)

    def load_matrix(self, matrix: Matrix) -> Matrix:
        panels, bias = matrix.panels, matrix.bias
        _require(panels.shape == (count_panels(matrix.outputs), matrix.terms, PANEL) and panels.flags.c_contiguous)
        _require(bias is None or (bias.shape == (matrix.outputs,) and bias.dtype == np.float32))
        return matrix

    def bind_norm(self, x: Array, weight: Array, epsilon: float, y: Array) -> Call:
        _require(x.shape == y.shape and x.shape[1] % len(weight) == 0)
        return self._bind("normalize_groups", *_describe(x), weight, len(weight), epsilon, *_describe(y))

    def bind_product(self, x: Array, weights: Matrix, y: Array, *, accumulate: bool = False) -> Call:
        _require(x.shape[1] == weights.terms and y.shape == (len(x), weights.outputs))
        matrix = (weights.panels, _PRECISIONS[weights.panels.dtype], weights.bias)
        return self._bind("project", *_describe(x), *matrix, accumulate, self._packed_rows, *_describe(y))

    def bind_rotation(self, qkv: Array, cosines: Array, sines: Array, rows: Rows, cache: Cache) -> Call:
        _require(cosines.shape == sines.shape and 2 * cosines.shape[1] == cache.head_size)
        context = _describe_context(qkv[:, : -2 * cache.keys.shape[1]], rows, cache)
        return self._bind("rotate_and_store", *_describe(qkv), cosines, sines, *context)

    def bind_attention(self, queries: Array, rows: Rows, cache: Cache, y: Array) -> Call:
        _require(queries.shape == y.shape)
        needed = self._measure("measure_cached_attention", len(cache.keys))
        if len(self._scores) < needed:
            self._scores = allocate_aligned(needed)
        scale, context = compute_attention_scale(cache.head_size), _describe_context(queries, rows, cache)
        return self._bind("attend_cached", *_describe(queries), *context, scale, self._scores, *_describe(y))

    def bind_gate(self, x: Array, y: Array) -> Call:
        _require(x.shape == (len(y), 2 * y.shape[1]))
        return self._bind("gate", *_describe(x), *_describe(y))

    def bind_add(self, x: Array, y: Array) -> Call:
        _require(x.shape == y.shape)
        return self._bind("add_residual", *_describe(x), *_describe(y))

    def bind_argmax(self, logits: Array, y: Integers) -> Call:
        return self._bind("choose_tokens", *_describe(logits), _check_integers(y, len(logits)))

    def bind_exponentials(self, logits: Array, targets: Integers, y: Array) -> Call:
        _require(y.shape == (len(logits), 2 + len(range(0, logits.shape[1], LOGIT_CHUNK))))
        return self._bind(
            "sum_logits", *_describe(logits), _check_integers(targets, len(y)), LOGIT_CHUNK, *_describe(y)
        )

    def _measure(self, name: str, *sizes: int) -> Any:
        return self._bind(name, *sizes)()


def _describe(x: Array) -> tuple[Array, Sizes]:
    """Return a matrix with its C struct `Extent`."""
    _require(x.dtype == np.float32 and x.ndim == 2 and x.size > 0 and (x.shape[1] == 1 or x.strides[1] == x.itemsize))
    return x, to_sizes(*x.shape, x.strides[0] // x.itemsize)


def _describe_context(queries: Array, rows: Rows, cache: Cache) -> tuple[object, ...]:
    """Return the arguments that the C macro CONTEXT declares."""
    (count, width), (slots, key_width), size = queries.shape, cache.keys.shape, cache.head_size
    _require(
        cache.keys.shape == cache.values.shape and cache.keys.flags.c_contiguous and cache.values.flags.c_contiguous
    )
    _require(slots % SLOT_BLOCK == width % key_width == key_width % size == 0)
    indices = (_check_integers(rows.positions, count), _check_integers(rows.starts, count), rows.slots)
    return *indices, cache.keys, cache.values, to_sizes(slots, width // size, key_width // size, size)


def _check_integers(x: NDArray[Any], count: int) -> Integers:
    _require(x.dtype == np.int32 and x.shape == (count,) and x.flags.c_contiguous)
    return x


def _require(condition: bool) -> None:
    if not condition:
        raise ValueError("the shapes of a kernel's arguments do not fit together")
