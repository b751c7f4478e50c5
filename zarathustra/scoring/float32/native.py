"""ctypes wrapper that exposes the C kernels as `reference.Kernels`, and picks the best library for this CPU.

The C code does not check its arguments. Every size passed to it is therefore read from the shape of an array passed
with it, after checking that the shapes are consistent. A mismatch is a bug in the caller and raises ValueError.
"""

import ctypes
import platform
from functools import cache
from math import prod
from pathlib import Path
from typing import Final

import numpy as np
from numpy._core._multiarray_umath import __cpu_features__  # type: ignore[import-not-found]

from zarathustra.formats.ops.trees import Forest
from zarathustra.scoring.float32.reference import (
    ACTIVATIONS,
    COMBINATIONS,
    LANES,
    Array,
    Kernels,
    Product,
    Windows,
    compute_attention_scale,
    flush,
    to_category_codes,
)

LIBRARIES: Final = Path(__file__).with_name("lib")
# Fastest first, each with the CPU features that it is compiled for, by numpy's names.
TARGETS: Final = {"avx512": ("AVX512_SKX",), "avx2": ("AVX2", "FMA3", "F16C"), "neon": ("ASIMD",)}
FLOAT_BYTES: Final = 4
CACHE_LINE_BYTES: Final = 64
WALKERS: Final = 8  # rows that traverse a tree at the same time
WALKED_ELEMENTS: Final = 2**15  # elements of rows and sums per chunk; all trees process a chunk before the next

_ACTIVATIONS: Final = {name: number for number, name in enumerate(ACTIVATIONS)}
_COMBINATIONS: Final = {name: number for number, name in enumerate(COMBINATIONS)}
# The parameters of each C function: a pointer, a size or a float.
_TYPES: Final = {"p": ctypes.c_void_p, "s": ctypes.c_int64, "f": ctypes.c_float}
_SIGNATURES: Final = {
    "pack_groups": "psssp",
    "multiply_groups": "ppppssp",
    "multiply_depthwise": "ppppsp",
    "multiply_matrices": "ppsssspp",
    "find_maxima": "ppp",
    "measure_attention": "p",
    "attend": "ppppfpp",
    "normalize": "pssppfsp",
    "softmax": "pssp",
    "sum_exponentials": "pssp",
    "rotate": "pssssppp",
    "activate": "spsp",
    "combine": "sppssp",
    "sum_trees": "ppssppsppppssp",
}


@cache
def load_kernels() -> Kernels:
    """Return the fastest available kernels: a compiled library, or else the far slower NumPy reference."""
    libraries = find_libraries()
    return NativeKernels(libraries[0]) if libraries else Kernels()


def find_libraries() -> list[Path]:
    """Return the compiled libraries that this machine can run, fastest first."""
    if platform.system() != "Linux":
        return []
    targets = [target for target, needed in TARGETS.items() if all(__cpu_features__.get(name) for name in needed)]
    return [path for target in targets if (path := LIBRARIES / f"kernels-{target}.so").exists()]


class NativeKernels(Kernels):
    """The float32 kernels, implemented by a compiled C library."""

    def __init__(self, library: Path) -> None:
        self.name = library.stem.removeprefix("kernels-")
        self._library = ctypes.CDLL(str(library))
        for name, signature in _SIGNATURES.items():
            function = getattr(self._library, name)
            function.argtypes, function.restype = [_TYPES[letter] for letter in signature], ctypes.c_int64

    def build_product(self, weight: Array, bias: Array, *, rectify: bool = False) -> Product:
        groups, outputs, _ = weight.shape
        _require(bias.shape == (groups, outputs))
        if groups > 1 and outputs == 1:
            return self._build_depthwise(weight, bias, rectify)
        return self._build_packed_product(weight, bias, rectify)

    def _build_packed_product(self, weight: Array, bias: Array, rectify: bool) -> Product:
        groups, outputs, terms = weight.shape
        panels, biases = _allocate_padded(weight.size), _allocate_padded(bias.size)
        biases[: bias.size] = flush(bias).ravel()
        self._call("pack_groups", _c_array(weight), groups, outputs, terms, panels)

        def run(windows: Windows) -> Array:
            _require(windows.shape[3] == groups and prod(windows.shape[4:]) == terms)
            windows = _contiguous_along(windows, 6)
            y = _allocate(prod(windows.shape[:3]), groups * outputs)
            self._call("multiply_groups", windows, _to_layout(windows), panels, biases, outputs, rectify, y)
            return y

        return run

    def _build_depthwise(self, weight: Array, bias: Array, rectify: bool) -> Product:
        groups, _, terms = weight.shape
        weights, biases = _c_array(flush(weight[:, 0].T)), _c_array(flush(bias))

        def run(windows: Windows) -> Array:
            _require(windows.shape[3] == groups and prod(windows.shape[4:]) == terms)
            if windows.shape[6] > 1:  # rare: several channels feed each group's only output
                windows = windows.reshape(*windows.shape[:4], 1, terms, 1)
            windows = _contiguous_along(windows, 3)
            y = _allocate(prod(windows.shape[:3]), groups)
            self._call("multiply_depthwise", windows, _to_layout(windows), weights, biases, rectify, y)
            return y

        return run

    def multiply_matrices(self, left: Array, right: Array) -> Array:
        (count, rows, terms), columns = left.shape, right.shape[-1]
        _require(right.shape == (count, terms, columns))
        panels, y = _allocate_padded(terms * columns), _allocate(count, rows, columns)
        self._call("multiply_matrices", _c_array(left), _c_array(right), count, rows, terms, columns, panels, y)
        return y

    def find_maxima(self, windows: Windows) -> Array:
        _require(windows.shape[6] == 1)
        windows = _contiguous_along(windows, 3)
        y = _allocate(prod(windows.shape[:3]), windows.shape[3])
        self._call("find_maxima", windows, _to_layout(windows), y)
        return y

    def attend(self, query: Array, key: Array, value: Array, *, size: int, is_causal: bool) -> Array:
        (samples, length, width), (_, keys, key_width) = query.shape, key.shape
        _require(key.shape == value.shape and len(key) == samples and (keys == length or not is_causal))
        _require(size > 0 and key.size > 0 and width % key_width == 0 == key_width % size)
        shape = (ctypes.c_int64 * 7)(samples, length, keys, width // size, key_width // size, size, is_causal)
        workspace, y = _allocate_padded(self._library.measure_attention(shape)), _allocate(*query.shape)
        scale = compute_attention_scale(size)
        self._call("attend", _c_array(query), _c_array(key), _c_array(value), shape, scale, workspace, y)
        return y

    def normalize(self, rows: Array, weight: Array, bias: Array, *, epsilon: float, is_centered: bool) -> Array:
        count, width = rows.shape
        _require(weight.shape == bias.shape == (width,))
        y = _allocate(count, width)
        self._call("normalize", _c_array(rows), count, width, _c_array(weight), _c_array(bias), epsilon, is_centered, y)
        return y

    def softmax(self, rows: Array) -> Array:
        count, width = rows.shape
        y = _allocate(count, width)
        self._call("softmax", _c_array(rows), count, width, y)
        return y

    def sum_exponentials(self, rows: Array) -> Array:
        count, width = rows.shape
        y = _allocate(count, 2)
        self._call("sum_exponentials", _c_array(rows), count, width, y)
        return y

    def rotate(self, x: Array, cosines: Array, sines: Array) -> Array:
        (samples, length, width), half = x.shape, cosines.shape[-1]
        _require(cosines.shape == sines.shape == (length, half) and half > 0 and width % (2 * half) == 0)
        y = _allocate(*x.shape)
        self._call(
            "rotate", _c_array(x), samples, length, width // (2 * half), half, _c_array(cosines), _c_array(sines), y
        )
        return y

    def activate(self, op: str, x: Array) -> Array:
        y = _allocate(*x.shape)
        self._call("activate", _ACTIVATIONS[op], _c_array(x), x.size, y)
        return y

    def combine(self, op: str, first: Array, second: Array, *, rectify: bool = False) -> Array:
        _require(first.shape == second.shape)
        y = _allocate(*first.shape)
        self._call("combine", _COMBINATIONS[op], _c_array(first), _c_array(second), first.size, rectify, y)
        return y

    def sum_trees(self, forest: Forest, rows: Array) -> Array:
        _require(rows.shape[1:] == (forest.features,))  # `read_forest` has checked every index
        trees = (forest.roots, forest.depths, len(forest.roots), forest.nodes)
        sets = (forest.sets if len(forest.sets) else None, forest.members)
        leaves = (_c_array(forest.values), forest.values.shape[1], forest.outputs)
        step = WALKERS * max(1, WALKED_ELEMENTS // WALKERS // (forest.features + 2 * forest.outputs))
        y = _allocate(len(rows), forest.outputs)
        for start in range(0, len(rows), step):
            part = rows[start : start + step]
            x = np.zeros((len(part) + -len(part) % WALKERS, forest.features), np.float32)
            x[: len(part)] = part
            codes, sums = to_category_codes(x) if len(forest.sets) else x, np.zeros((len(x), forest.outputs))
            self._call("sum_trees", x, codes, *x.shape, *trees, *sets, *leaves, sums)
            y[start : start + step] = sums[: len(part)]
        return self.activate("Identity", y)

    def _call(self, name: str, *arguments: object) -> None:
        """Call a C function, with a pointer for each array. `arguments` keeps temporary arrays alive meanwhile."""
        getattr(self._library, name)(*[one.ctypes.data if isinstance(one, np.ndarray) else one for one in arguments])


def _require(condition: bool) -> None:
    if not condition:
        raise ValueError("the shapes of a kernel's arguments do not fit together")


def _c_array(x: Array) -> Array:
    """Return x as a C-contiguous, aligned array."""
    _require(x.dtype == np.float32 and x.size > 0)
    return x if x.flags.c_contiguous and x.flags.aligned else x.copy()


def _contiguous_along(windows: Windows, axis: int) -> Windows:
    """Return aligned windows whose elements along `axis` are adjacent in memory."""
    _require(windows.dtype == np.float32 and windows.ndim == 7 and windows.size > 0)
    if windows.flags.aligned and (windows.shape[axis] == 1 or windows.strides[axis] == FLOAT_BYTES):
        return windows
    return windows.swapaxes(axis, -1).copy().swapaxes(axis, -1)


def _to_layout(windows: Windows) -> "ctypes.Array[ctypes.c_int64]":
    """Return the shape and strides of `windows` as the C struct `Layout`."""
    return (ctypes.c_int64 * 14)(*windows.shape, *[stride // FLOAT_BYTES for stride in windows.strides])


def _allocate(*shape: int) -> Array:
    return np.empty(shape, np.float32)


def _allocate_padded(count: int) -> Array:
    """Allocate `count` cache-line-aligned zeros, plus LANES of padding that a vector load may read past the end."""
    buffer = np.zeros(count + LANES + CACHE_LINE_BYTES // FLOAT_BYTES, np.float32)
    start = -buffer.ctypes.data % CACHE_LINE_BYTES // FLOAT_BYTES
    return buffer[start : start + count + LANES]
