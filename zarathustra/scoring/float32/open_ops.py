"""Float32 implementations of the extra ops for open-architecture projects. They follow the rules in `ops`."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

import numpy as np

from zarathustra.exact import functions
from zarathustra.formats.ops.costs import get_shape
from zarathustra.formats.ops.trees import read_forest
from zarathustra.scoring.float32.ops import BUILDERS, Layer, Run, build_activation, map_elements
from zarathustra.scoring.float32.reference import MAX_EXPONENT, Array, flush
from zarathustra.scoring.float32.trees import build_forest

SERIES_ELEMENTS: Final = 8192  # block size: a series makes many passes, which should stay in the cache
OVERFLOW_EXPONENT: Final = 89.0  # exp(89) is infinite in float32


def build_trees(layer: Layer) -> Run:
    return build_forest(layer.kernels, read_forest(layer.arguments, layer.tensors))


def build_affine(layer: Layer) -> Run:
    scale, shift = (
        layer.flush(layer.tensors[name]) if name in layer.tensors else np.float32(default)
        for name, default in (("scale", 1), ("shift", 0))
    )

    def run(x: Array) -> Array:
        y = x * scale
        y += shift
        return layer.flush(y)

    return run


def build_expand(layer: Layer) -> Run:
    return lambda x: np.broadcast_to(x, (len(x), *get_shape(layer.arguments, "shape"))).copy()


def build_gather(layer: Layer) -> Run:
    return partial(np.take, indices=layer.tensors["index"].astype(np.intp), axis=layer["dim"])


def build_lookup(layer: Layer) -> Run:
    keys = np.append(layer.tensors["key"], np.float32(np.nan))  # NaN sorts last, and equals nothing
    values = layer.flush(layer.tensors["value"])

    def run(x: Array) -> Array:
        rows = np.searchsorted(keys, x)
        rows[keys[rows] != x] = len(keys) - 1
        return values.take(rows, axis=0)

    return run


def build_clip(layer: Layer) -> Run:
    low, high = (_get_number(layer, name) for name in ("low", "high"))
    return lambda x: np.minimum(np.maximum(x, low), high)


def build_fill(layer: Layer) -> Run:
    value = _get_number(layer, "value")
    return lambda x: np.where(np.isnan(x), value, x)


def build_choice(layer: Layer) -> Run:
    def choose(condition: Array, first: Array, second: Array) -> Array:
        return np.where(condition != 0, first, second)

    return partial(map_elements, choose)


def _get_number(layer: Layer, name: str) -> Array:
    return flush(np.array(layer.arguments[name], np.float32))


def build_ieee_function(function: Run, layer: Layer) -> Run:
    """Build an elementwise op whose result IEEE 754 defines exactly, such as division or square root."""
    return lambda *inputs: layer.flush(function(*inputs))


def build_series(function: Callable[[Any], Any], layer: Layer) -> Run:
    """Build an elementwise op that is computed in float64 and then rounded to float32."""

    def compute(x: Array) -> Array:
        given, y = x.ravel(), np.empty(x.size, np.float32)
        for start in range(0, x.size, SERIES_ELEMENTS):
            block = slice(start, start + SERIES_ELEMENTS)
            y[block] = function(given[block].astype(np.float64))
        return layer.flush(y.reshape(x.shape))

    return partial(map_elements, compute)


OPEN_BUILDERS: Final[Mapping[str, Callable[[Layer], Run]]] = {
    **BUILDERS,
    "Trees": build_trees,
    "Affine": build_affine,
    "Expand": build_expand,
    "Gather": build_gather,
    "Lookup": build_lookup,
    "Clip": build_clip,
    "FillNaN": build_fill,
    "Div": partial(build_ieee_function, np.divide),
    "Where": build_choice,
    "Exp": partial(build_series, lambda x: functions.exp(np, np.clip(x, -MAX_EXPONENT, OVERFLOW_EXPONENT))),
    "Log": partial(build_series, partial(functions.log, np)),
    "Sqrt": partial(build_ieee_function, np.sqrt),
    "Reciprocal": partial(build_ieee_function, np.reciprocal),
    "Round": partial(build_ieee_function, np.rint),
    "Erf": build_activation,
    "Conv": BUILDERS["Conv2d"],
    "MaxPool": BUILDERS["MaxPool2d"],
    "StatefulLSTM": BUILDERS["LSTM"],
    "StatefulGRU": BUILDERS["GRU"],
}
