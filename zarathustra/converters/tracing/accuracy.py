"""Rounding and sines for numbers that pandas holds in float64, where plain float32 would give other results."""

from dataclasses import replace
from math import pi
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    elementwise,
    greater,
    linear,
    multiply,
    subtract,
)
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.elementary import sine_of_turns
from zarathustra.converters.graph.precision import find_last
from zarathustra.converters.graph.shaping import concatenate, lookup
from zarathustra.converters.tabular.features import (
    ADD,
    CLIP,
    DIVIDE,
    FILL,
    MULTIPLY,
    WIDEN,
    Feature,
    Function,
    compute_features,
)
from zarathustra.converters.tracing.symbols import Number, run
from zarathustra.formats.ops.open_ops import MAX_FLOAT32

MAX_JUMPS: Final = 2048  # that are corrected on each side of the typical value


def round_exactly(number: Number, rounding: Function) -> Number:
    """Add a step such as floor, whose jumps are at the same inputs as in numpy."""
    exact = (WIDEN, FILL, CLIP) if number.feature.is_wide else (FILL, CLIP, ADD, MULTIPLY, DIVIDE)
    if all(function in exact for function, _ in number.feature.steps):
        return replace(number, feature=number.feature.then(rounding))
    return correct_jumps(number, rounding)


def correct_jumps(number: Number, rounding: Function) -> Number:
    """Add a step that gives whole numbers, with a table of its jumps, because the engine may be off by one near them.

    For example, `int(10 * v)` is 6 for float32's 0.7, but the engine rounds the product to 7.
    """
    feature = number.feature.then(rounding)
    values = feature.transform(run(feature.value))
    values = np.sort(np.append(values[np.isfinite(values)], 0)).astype(np.float64)
    reach = min(2 * np.ptp(values) + 100, MAX_JUMPS)
    levels = values[len(values) // 2] + np.arange(-reach, reach)

    def convert(x: Value, _: Any) -> Value:
        rough = compute_features([replace(feature, source=x, index=index) for index in range(x.size)])
        return add(rough, find_side(feature, x, rough, levels))

    step = Function(rounding.name, lambda x, _: feature.transform(x.astype(np.float32)), convert)
    bare = replace(feature, steps=())
    return replace(number, feature=(bare.then(WIDEN) if feature.is_wide else bare).then(step))


def find_side(feature: Feature, x: Value, rough: Value, levels: Array) -> Value:
    """Return the sign of numpy's value of a feature of `x` minus the engine's `rough` one, where that is a level."""
    first = np.nextafter(find_last(lambda x: feature.transform(x) >= levels, len(levels)), np.float32(MAX_FLOAT32))
    last = find_last(lambda x: feature.transform(x) > levels, len(levels))
    low, high = lookup(rough, levels, first, default=-MAX_FLOAT32), lookup(rough, levels, last, default=MAX_FLOAT32)
    finite = clip(x, -MAX_FLOAT32 / 2, MAX_FLOAT32 / 2)
    return subtract(greater(finite, high), greater(low, finite))


def compute_wave(angle: Number, *, is_cosine: bool) -> Value:
    """Return a sine or cosine that stays accurate after many periods, as for `2 * np.pi * days / 7`."""
    steps, scale, shift = list(angle.feature.steps), 1 / (2 * pi), 0.0
    while angle.feature.is_wide and steps[-1][0] in (ADD, MULTIPLY, DIVIDE):
        function, constant = steps.pop()
        if function is ADD:
            shift += scale * constant
        else:
            scale *= constant if function is MULTIPLY else 1 / constant
    x = compute_features([replace(angle.feature, steps=tuple(steps))])
    # Factors of twelve bits have exact products, from which whole turns can be removed without an error.
    high = subtract(affine(x, 4097), subtract(affine(x, 4097), x))
    first = _keep_twelve_bits(scale)
    second = _keep_twelve_bits(scale - first)
    turns = affine(concatenate([subtract(x, high), high]).reshape((2, 1)), [scale - first - second, second, first])
    rest = linear(subtract(turns, elementwise("Round", turns)).reshape((6,)), np.ones((1, 6)), shift - round(shift))
    if not is_cosine:
        return clip(sine_of_turns(rest), -1, 1)
    half = sine_of_turns(affine(rest, 0.5))
    return clip(affine(multiply(half, half), -2, 1), -1, 1)  # exactly 1 at 0, as the bearing of two equal points needs


def _keep_twelve_bits(number: float) -> float:
    fraction, exponent = np.frexp(number)
    return float(np.ldexp(np.round(fraction * 4096), exponent - 12))
