"""ctypes wrapper that exposes the C kernels as `reference.Kernels`, and picks the best library for this CPU.

The C code does not check its arguments. Every size passed to it is therefore read from the shape of an array passed
with it, after checking that the shapes are consistent. A mismatch is a bug in the caller and raises ValueError.
"""

import ctypes
import hashlib
import platform
from functools import cache, partial
from itertools import chain
from math import inf, prod
from pathlib import Path
from typing import Final, TypeAlias, cast

import numpy as np
from numpy._core._multiarray_umath import __cpu_features__  # type: ignore[import-not-found]

from zarathustra.formats.ops.operations import MAX_RANK
from zarathustra.formats.ops.trees import Forest
from zarathustra.scoring.float32.arena import Call, allocate_aligned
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
from zarathustra.scoring.float32.values import get_strides, merge_axes

Sizes: TypeAlias = "ctypes.Array[ctypes.c_int64]"

LIBRARIES: Final = Path(__file__).with_name("lib")
SOURCES: Final = Path(__file__).with_name("kernels")
# Fastest first, each with the CPU features that it is compiled for, by numpy's names.
TARGETS: Final = {"avx512": ("AVX512_SKX",), "avx2": ("AVX2", "FMA3", "F16C"), "neon": ("ASIMD",)}
FLOAT_BYTES: Final = 4
NO_BORDERS: Final = (1, 0, 0, 0) * 2  # two C structs `Border`, for windows that have no padding
WALKERS: Final = 8  # rows that traverse a tree at the same time
WALKED_ELEMENTS: Final = 2**15  # elements of rows and sums per chunk; all trees process a chunk before the next

_ACTIVATIONS: Final = {name: number for number, name in enumerate(ACTIVATIONS)}
_COMBINATIONS: Final = {name: number for number, name in enumerate(COMBINATIONS)}
# The parameters of each C function: a pointer, a size or a float.
_TYPES: Final = {"p": ctypes.c_void_p, "s": ctypes.c_int64, "f": ctypes.c_float}
_SIGNATURES: Final = {
    "pack_groups": "pssspp",
    "multiply_groups": "ppppspp",
    "add_windows": "ppp",
    "reduce_windows": "pspppppp",
    "multiply_matrices": "ppsssspp",
    "recur": "ppppppppp",
    "run_chain": "psss",
    "copy": "ppsp",
    "take": "pssspsp",
    "average": "psssspp",
    "measure_attention": "p",
    "attend": "ppppfpp",
    "normalize": "pssppfsp",
    "softmax": "pssp",
    "sum_exponentials": "pssp",
    "rotate": "pssssppp",
    "activate": "spsp",
    "combine": "sppsp",
    "sum_trees": "ppssppsppppssp",
    "list_splits": "pspppps",
    "assign_slots": "ppspsppp",
    "fill_tables": "ppsppppp",
    "scan_trees": "pspppppppppp",
    "index_keys": "psp",
    "look_up": "pspspspsp",
    "rank_keys": "psp",
    "look_up_ranks": "pspsppsp",
    "measure_projection": "",
    "project": "pppspsppp",
    "normalize_groups": "pppsfpp",
    "rotate_and_store": "pppppppppp",
    "measure_cached_attention": "s",
    "attend_cached": "ppppppppfppp",
    "gate": "pppp",
    "add_residual": "pppp",
    "choose_tokens": "ppp",
    "sum_logits": "pppspp",
}


class NativeInstruction(ctypes.Structure):
    """The C struct `Instruction`."""

    _fields_ = (
        *(("op", ctypes.c_int64), ("operands", ctypes.c_int64 * 3), ("numbers", ctypes.c_float * 2)),
        *(("memory", ctypes.c_void_p), ("rank", ctypes.c_int64)),
        *(("size", ctypes.c_int64 * MAX_RANK), ("step", ctypes.c_int64 * MAX_RANK)),
    )


class Ending(ctypes.Structure):
    """The C struct `Ending`: the ops that are fused into a product."""

    _fields_ = (
        *(("rectify", ctypes.c_int64), ("ceiling", ctypes.c_float)),
        *(("chain", ctypes.POINTER(NativeInstruction)), ("length", ctypes.c_int64)),
    )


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


def validate_library(library: Path, sources: Path = SOURCES) -> Path:
    """Return the library. Raises RuntimeError if it was compiled from other sources, as happens after `git pull`."""
    stamp, files = library.with_suffix(".stamp"), sorted(sources.glob("*.[ch]"))
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()
    if files and stamp.exists() and not stamp.read_text().startswith(digest):
        raise RuntimeError(f"{library.name} is older than its C sources: run `python tools/kernels.py` to rebuild it")
    return library


class NativeKernels(Kernels):
    """The float32 kernels, implemented by a compiled C library."""

    def __init__(self, library: Path) -> None:
        self.name = library.stem.removeprefix("kernels-")
        self._library = ctypes.CDLL(str(validate_library(library)))
        for name in _SIGNATURES:
            getattr(self._library, name).restype = ctypes.c_int64

    def build_product(self, weight: Array, bias: Array) -> Product:
        groups, outputs, _ = weight.shape
        _require(bias.shape == (groups, outputs))
        if groups > 1 and outputs == 1:
            return self._build_depthwise(weight, bias)
        return self._build_packed_product(weight, bias)

    def pack(self, weight: Array, bias: Array) -> tuple[Array, Array]:
        """Convert the weights and biases of `build_product` to the layout that the C code reads."""
        groups, outputs, terms = weight.shape
        _require(bias.shape == (groups, outputs))
        panels, biases = _allocate_padded(weight.size), _allocate_padded(bias.size)
        biases[: bias.size] = flush(bias).ravel()
        is_transposed = weight.swapaxes(1, 2).flags.c_contiguous
        weight = _c_array(weight.swapaxes(1, 2)).swapaxes(1, 2) if is_transposed else _c_array(weight)
        self._call("pack_groups", weight, groups, outputs, terms, to_sizes(*get_strides(weight)), panels)
        return panels, biases

    def _build_packed_product(self, weight: Array, bias: Array) -> Product:
        (groups, outputs, terms), packed = weight.shape, self.pack(weight, bias)

        def run(windows: Windows) -> Array:
            _require(windows.shape[3] == groups and prod(windows.shape[4:]) == terms)
            windows = _contiguous_along(windows, 6)
            y = _allocate(prod(windows.shape[:3]), groups * outputs)
            self._call("multiply_groups", windows, _to_layout(windows), *packed, outputs, Ending(False, inf), y)
            return y

        return run

    def _build_depthwise(self, weight: Array, bias: Array) -> Product:
        groups, _, terms = weight.shape
        weights, biases = _c_array(flush(weight[:, 0].T)), _c_array(flush(bias))

        def run(windows: Windows) -> Array:
            _require(windows.shape[3] == groups and prod(windows.shape[4:]) == terms)
            if windows.shape[6] > 1:  # rare: several channels feed each group's only output
                windows = windows.reshape(*windows.shape[:4], 1, terms, 1)
            return self._reduce_windows(windows, weights, biases)

        return run

    def _reduce_windows(self, windows: Windows, weights: Array | None, biases: Array | None) -> Array:
        windows, ending = _contiguous_along(windows, 3), Ending(False, inf)
        y = _allocate(prod(windows.shape[:3]), windows.shape[3])
        self._call("reduce_windows", windows, 0, _to_layout(windows), to_sizes(*NO_BORDERS), weights, biases, ending, y)
        return y

    def multiply_matrices(self, left: Array, right: Array) -> Array:
        (count, rows, terms), columns = left.shape, right.shape[-1]
        _require(right.shape == (count, terms, columns))
        panels, y = _allocate_padded(terms * columns), _allocate(count, rows, columns)
        self._call("multiply_matrices", _c_array(left), _c_array(right), count, rows, terms, columns, panels, y)
        return y

    def find_maxima(self, windows: Windows) -> Array:
        _require(windows.shape[6] == 1)
        return self._reduce_windows(windows, None, None)

    def attend(self, query: Array, key: Array, value: Array, *, size: int, is_causal: bool) -> Array:
        (samples, length, width), (_, keys, key_width) = query.shape, key.shape
        _require(key.shape == value.shape and len(key) == samples and (keys == length or not is_causal))
        _require(size > 0 and key.size > 0 and width % key_width == 0 == key_width % size)
        shape = to_sizes(samples, length, keys, width // size, key_width // size, size, is_causal)
        workspace, y = _allocate_padded(self.measure_attention(shape)), _allocate(*query.shape)
        scale = compute_attention_scale(size)
        self._call("attend", _c_array(query), _c_array(key), _c_array(value), shape, scale, workspace, y)
        return y

    def measure_attention(self, shape: Sizes) -> int:
        """Return the number of floats that attention needs as workspace."""
        return cast(int, self.bind("measure_attention", shape)())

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

    def combine(self, op: str, first: Array, second: Array) -> Array:
        _require(first.shape == second.shape)
        y = _allocate(*first.shape)
        self._call("combine", _COMBINATIONS[op], _c_array(first), _c_array(second), first.size, y)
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

    def bind_copy(self, x: Array, y: Array) -> Call:
        """Prepare to copy x to y. Both may have any layout, and x is broadcast."""
        order = sorted(range(y.ndim), key=lambda axis: -y.strides[axis])
        axes = _list_axes(np.broadcast_to(x, y.shape).transpose(order), y.transpose(order))
        if axes[-1][1] > 1 or axes[-1][2] > 1:  # a transposition: tile it with the axis that is innermost in x
            axes.insert(-1, axes.pop(min(range(len(axes) - 1), key=lambda axis: axes[axis][1] or inf)))
        if (axes[-1][1] > 1 or axes[-1][0] <= 2) and axes[-1][0] < min(axes[-2][0], LANES // 2):
            axes[-2:] = axes[-1], axes[-2]
        return self.bind("copy", x, to_sizes(*chain(*axes)), len(axes), y)

    def bind(self, name: str, *arguments: object) -> Call:
        """Prepare a call of a C function, with a pointer for each array and struct. The call keeps those alive.

        The arguments are converted here. With `argtypes`, ctypes would do so in every call, which takes longer than a
        small layer's arithmetic.
        """
        typed = zip(_SIGNATURES[name], arguments, strict=True)
        converted = [_TYPES[letter].from_param(_to_argument(value)) for letter, value in typed]
        call = partial(getattr(self._library, name), *converted)
        vars(call)["owners"] = tuple(_find_owner(one) for one in arguments if isinstance(one, np.ndarray))
        return call

    def _call(self, name: str, *arguments: object) -> None:
        self.bind(name, *arguments)()


def _to_argument(value: object) -> object:
    if isinstance(value, np.ndarray):
        return value.ctypes.data
    return ctypes.byref(value) if isinstance(value, ctypes.Structure) else value


def _find_owner(x: Array) -> Array:
    """Return the array that x is a view of. A plan has thousands of views, and keeping them would cost memory."""
    while isinstance(x.base, np.ndarray):
        x = x.base
    return x


def _list_axes(x: Array, y: Array) -> list[tuple[int, ...]]:
    """Return the size and both strides of each of at least two axes."""
    _require(x.shape == y.shape and x.dtype == y.dtype == np.float32)
    axes = merge_axes(y.shape, get_strides(x), get_strides(y))
    return [(1, 0, 0)] * (2 - len(axes)) + axes


def to_sizes(*sizes: int) -> Sizes:
    """Return a C array, or a struct, of the type `Size`."""
    return (ctypes.c_int64 * len(sizes))(*sizes)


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


def _to_layout(windows: Windows) -> Sizes:
    """Return the shape and strides of `windows` as the C struct `Layout`."""
    return to_sizes(*windows.shape, *get_strides(windows))


def _allocate(*shape: int) -> Array:
    return np.empty(shape, np.float32)


def _allocate_padded(count: int) -> Array:
    """Allocate `count` cache-line-aligned zeros, plus LANES of padding that a vector load may read past the end."""
    return allocate_aligned(count + LANES)
