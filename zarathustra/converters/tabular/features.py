"""Symbolic input features of a tabular model: each is a graph element plus the preprocessing steps applied to it.

Imputers, scalers and encoders add no graph nodes at first. For a tree model, `splits.py` folds them into the split
thresholds, which is exact. For all other models, `project` turns them into nodes.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import Any, Final

import numpy as np
from numpy.typing import ArrayLike

from zarathustra.converters.graph import arithmetic
from zarathustra.converters.graph.arithmetic import affine, clip, elementwise, fill_nan
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.shaping import concatenate, lookup, take
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MISSING_KEY: Final = -3e38  # sentinel for NaN, so that a Lookup can tell it from unknown numbers
IGNORED: Final = -1  # the index of a column that the project does not have, and that the model must not use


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

    `name` is None unless the feature is a column of a DataFrame. There it may be a date, or a pandas categorical with
    the given `categories`, and `symbol` is what the traced function that returned it knows about it. `has_same_bits`
    means that a computed `source` has the same bits as in the original. A number that was cast to a categorical has
    the `uncast` feature, which also holds the values that the training rows lack.
    """

    source: Value
    index: int
    steps: tuple[tuple[Function, Any], ...] = ()
    keys: Array = field(default_factory=lambda: np.empty(0, np.float32))
    values: Array = field(default_factory=lambda: np.empty(0, np.float32))
    is_encoded: bool = False
    name: Hashable = None
    is_date: bool = False
    categories: tuple[str, ...] = ()
    symbol: Any = None
    has_same_bits: bool = False
    uncast: "Feature | None" = None

    @property
    def is_discrete(self) -> bool:
        return len(self.keys) > 0

    @property
    def is_wide(self) -> bool:
        """Whether the original holds this feature in float64, even if it was given float32."""
        return self.values.dtype == np.float64 or any(function is WIDEN for function, _ in self.steps)

    def then(self, function: Function, parameter: Any = None) -> "Feature":
        return replace(self, steps=(*self.steps, (function, parameter)), symbol=None, uncast=None)

    def encode(self, values: Array) -> "Feature":
        """Return a copy of this categorical feature in which each category is encoded as its entry in `values`."""
        return replace(self, steps=(), values=values, is_encoded=True, symbol=None, uncast=None)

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
    """The input columns of an estimator. `is_sparse` matters to XGBoost, which treats sparse zeros as missing.

    `is_flat` means that there is one column, and that the original holds it in one dimension, such as a pandas Series.
    """

    features: tuple[Feature, ...]
    is_sparse: bool = False
    is_flat: bool = False

    @property
    def names(self) -> list[Hashable] | None:
        """The names of the columns, or None if the original holds them in an array."""
        names = [feature.name for feature in self.features]
        return None if any(name is None for name in names) else names

    def rename(self, names: Sequence[Hashable] | None) -> "Frame":
        """Return the columns as a DataFrame with these names, or without names as an array, which has one dtype."""
        if names is not None:
            return replace(self, features=tuple(replace(a, name=b) for a, b in zip(self.features, names, strict=True)))
        return replace(self, features=tuple(replace(one, name=None, categories=()) for one in self.uncast().features))

    def uncast(self) -> "Frame":
        """Return the columns as numpy reads them: a number that was cast to a categorical is that number again."""
        features = (replace(one.uncast, name=one.name) if one.uncast else one for one in self.features)
        return replace(self, features=tuple(features))

    def widen(self) -> "Frame":
        """Return the columns as they are in an array. As with `numpy.hstack`, one float64 column makes all float64."""
        if not any(one.is_wide for one in self.features):
            return self
        return replace(self, features=tuple(one if one.is_wide else one.then(WIDEN) for one in self.features))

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
    """Concatenate the columns of several frames into one array."""
    return Frame(tuple(feature for one in frames for feature in one.features), is_sparse).uncast().widen()


def map_values(feature: Feature, rows: Array) -> Value:
    """Add a graph node that maps each category of a feature to a vector, like an embedding lookup.

    `rows` has one vector for each entry of `feature.values`, in the same order.
    """
    return _look_up(feature.value, feature.keys, rows).reshape((rows[0].size,))


def _look_up(x: Value, keys: Array, rows: Array) -> Value:
    if np.array_equal(rows[-2], rows[-1]):
        return lookup(x, keys, rows[:-2], default=rows[-2])
    return lookup(fill_nan(x, MISSING_KEY), np.append(keys, MISSING_KEY), np.delete(rows, -2, axis=0), default=rows[-2])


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


def compute_features(features: Sequence[Feature]) -> Value:
    """Return the preprocessed features as one symbolic vector. Unlike in `to_vector`, each keeps its own NaN."""
    tables: Mapping[object, list[int]] = defaultdict(list)
    for position, one in enumerate(features):
        if one.is_discrete:
            tables[one.source, one.keys.tobytes(), one.tabulate().astype(np.float64).tobytes()].append(position)
    groups = [*_group_by_shared_nodes(features)[0], *tables.values()]
    parts = [_compute_group([features[position] for position in group]) for group in groups]
    return take(concatenate(parts), np.argsort(np.concatenate(groups)))


def _compute_group(features: Sequence[Feature]) -> Value:
    first = features[0]
    if not first.is_discrete:
        return _convert_numeric_steps(features)
    x, table = take(first.source, [one.index for one in features]), first.tabulate().astype(np.float64)
    if (is_finite := np.isfinite(table)).all():
        return _look_up(x, first.keys, table)
    numerators = np.nan_to_num(table, posinf=1, neginf=-1)  # files store finite numbers only
    return arithmetic.divide(_look_up(x, first.keys, numerators), _look_up(x, first.keys, is_finite))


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
