"""Symbolic input features of a tabular model: each is a graph element plus the preprocessing steps applied to it.

Imputers, scalers and encoders add no graph nodes at first. For a tree model, `splits.py` folds them into the split
thresholds, which is exact. For all other models, `project` turns them into nodes.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import Any, Final

import numpy as np
from numpy.typing import ArrayLike

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.converters import arithmetic
from zarathustra.sdk.converters.arithmetic import affine, clip, elementwise, fill_nan
from zarathustra.sdk.converters.builder import Array, Value
from zarathustra.sdk.converters.shaping import concatenate, lookup, take

MISSING_KEY: Final = -3e38  # sentinel for NaN, so that a Lookup can tell it from unknown numbers


@dataclass(frozen=True)
class Function:
    """A monotonic preprocessing step with one parameter.

    `compute` runs it in NumPy, and `convert` adds it to the graph.
    """

    name: str
    compute: Callable[[Array, Any], Array]
    convert: Callable[[Value, Any], Value] | None = None  # if None, the step works only before a tree model


FILL: Final = Function("fill", lambda x, value: np.where(x != x, value, x), fill_nan)  # noqa: PLR0124 (also objects)
ADD: Final = Function("add", np.add, arithmetic.add)
MULTIPLY: Final = Function("multiply", np.multiply, arithmetic.multiply)
DIVIDE: Final = Function("divide", np.divide, arithmetic.divide)
CLIP: Final = Function("clip", lambda x, bounds: np.clip(x, *bounds), lambda x, bounds: clip(x, *bounds[0]))
LOG: Final = Function("log", lambda x, _: np.log(x), lambda x, _: elementwise("Log", x))
LOG1P: Final = Function("log1p", lambda x, _: np.log1p(x), lambda x, _: elementwise("Log", affine(x, shift=1)))
SQRT: Final = Function("sqrt", lambda x, _: np.sqrt(x), lambda x, _: elementwise("Sqrt", x))
WIDEN: Final = Function("widen", lambda x, _: x, lambda x, _: x)  # the cast to float64


@dataclass(frozen=True, eq=False)
class Feature:
    """One input column of an estimator: element `index` of `source`, passed through the preprocessing `steps`.

    A categorical feature first passes through a lookup table. `values` holds the result for each number in `keys`,
    followed by the result for any other number and the result for NaN. `is_encoded` means that the values are an
    encoder's output, not the column's own categories.
    """

    source: Value
    index: int
    steps: tuple[tuple[Function, Any], ...] = ()
    keys: Array = field(default_factory=lambda: np.empty(0, np.float32))
    values: Array = field(default_factory=lambda: np.empty(0, np.float32))
    is_encoded: bool = False

    @property
    def is_discrete(self) -> bool:
        return len(self.keys) > 0

    def then(self, function: Function, parameter: Any = None) -> "Feature":
        return replace(self, steps=(*self.steps, (function, parameter)))

    def encode(self, values: Array) -> "Feature":
        """Return a copy of this categorical feature in which each category is encoded as its entry in `values`."""
        return replace(self, steps=(), values=values, is_encoded=True)

    def transform(self, x: Array) -> Array:
        """Apply the steps in the precision of `x`, as scikit-learn does."""
        with np.errstate(all="ignore"):
            for function, parameter in self.steps:
                is_cast = function is WIDEN and x.dtype == np.float32
                x = function.compute(x, parameter).astype(np.float64 if is_cast else x.dtype)
        return x

    def tabulate(self, read: Callable[[Array], Array] = np.asarray) -> Array:
        """Return the preprocessed value of each category of this feature. `read` sets the floating-point precision."""
        return self.transform(read(self.values) if self.values.dtype == np.float32 else self.values)

    @property
    def value(self) -> Value:
        """The feature's raw graph value, before any lookup or preprocessing step."""
        return take(self.source, [self.index])


@dataclass(frozen=True)
class Frame:
    """The input columns of an estimator. `is_sparse` matters to XGBoost, which treats sparse zeros as missing."""

    features: tuple[Feature, ...]
    is_sparse: bool = False

    def select(self, indices: ArrayLike) -> "Frame":
        return replace(self, features=tuple(self.features[index] for index in np.asarray(indices).tolist()))

    def then(self, function: Function, parameters: Sequence[Any] | Array | None = None) -> "Frame":
        """Return a copy with one more preprocessing step applied to every column, each with its own parameter."""
        pairs = zip(self.features, [None] * len(self.features) if parameters is None else parameters, strict=True)
        return replace(self, features=tuple(feature.then(function, parameter) for feature, parameter in pairs))


def to_frame(value: Value) -> Frame:
    """Wrap a symbolic vector as a `Frame`, with one feature for each element."""
    return Frame(tuple(Feature(value, index) for index in range(value.size)))


def join(frames: Sequence[Frame], *, is_sparse: bool = False) -> Frame:
    """Concatenate the columns of several frames. As with `numpy.hstack`, one float64 column makes all float64."""
    frame = Frame(tuple(feature for one in frames for feature in one.features), is_sparse)
    is_double = any(one.values.dtype == np.float64 for one in frame.features)
    return frame.then(WIDEN) if is_double else frame


def map_values(feature: Feature, rows: Array) -> Value:
    """Add a graph node that maps each category of a feature to a vector, like an embedding lookup.

    `rows` has one vector for each entry of `feature.values`, in the same order.
    """
    if np.array_equal(rows[-2], rows[-1]):
        return lookup(feature.value, feature.keys, rows[:-2], default=rows[-2]).reshape((rows[0].size,))
    keys, x = [*feature.keys, MISSING_KEY], fill_nan(feature.value, MISSING_KEY)
    return lookup(x, keys, np.delete(rows, -2, axis=0), default=rows[-2]).reshape((rows[0].size,))


def project(frame: Frame, weight: ArrayLike, bias: ArrayLike = 0.0) -> Value:
    """Add graph nodes that compute the linear map features · weightᵀ + bias, and return the result.

    Features that derive from one categorical column, such as its one-hot encoding, share a single table lookup.
    """
    matrix, features = np.atleast_2d(np.asarray(weight, np.float64)), frame.features
    numeric, discrete = _group_by_shared_nodes(features)
    terms = []
    if numeric:
        x = concatenate([_convert_numeric_steps([features[index] for index in group]) for group in numeric])
        terms.append(arithmetic.linear(x, matrix[:, np.concatenate(numeric)]))
    for group in discrete:
        table = np.column_stack([features[index].tabulate() for index in group]).astype(np.float64)
        terms.append(map_values(features[group[0]], np.nan_to_num(table) @ matrix[:, group].T))
    return affine(reduce(arithmetic.add, terms), shift=np.ravel(bias))


def to_vector(frame: Frame) -> Value:
    """Concatenate the preprocessed features into one symbolic vector."""
    return project(frame, np.eye(len(frame.features)))


def _group_by_shared_nodes(features: Sequence[Feature]) -> tuple[list[list[int]], list[list[int]]]:
    """Group the features that can be computed by the same graph nodes. Return numeric and categorical index groups."""
    numeric: Mapping[object, list[int]] = defaultdict(list)
    discrete: Mapping[object, list[int]] = defaultdict(list)
    for position, one in enumerate(features):
        if not one.is_discrete:
            steps = [(function, parameter if function is CLIP else None) for function, parameter in one.steps]
            numeric[one.source, *steps].append(position)
        else:
            discrete[one.source, one.index, id(one.keys)].append(position)
    return list(numeric.values()), list(discrete.values())


def _convert_numeric_steps(features: Sequence[Feature]) -> Value:
    x = take(features[0].source, [feature.index for feature in features])
    for steps in zip(*(feature.steps for feature in features), strict=True):
        function = steps[0][0]
        if function.convert is None:
            raise Invalid(Reason.UNKNOWN_OP, f"{function.name} is supported only before a tree model")
        x = function.convert(x, [parameter for _, parameter in steps])
    return x
