"""The ops of `ai.onnx.ml` besides trees: preprocessing, linear models and support vector machines.

Where the standard is vague, they follow ONNX Runtime, which the exporters test against. A classifier's first output is
its label, which no project needs.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    equal,
    fill_nan,
    greater,
    is_nan,
    linear,
    multiply,
    softmax,
    subtract,
    total,
    where,
)
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.elementary import power, truncate
from zarathustra.converters.graph.shaping import concatenate, lookup, take
from zarathustra.converters.onnx.ops.reductions import REDUCTIONS, divide_unless_zero, maximum
from zarathustra.converters.onnx.registry import Call, converts

MIN_PAIR_PROBABILITY: Final = 1e-7  # as in libsvm
# The suffix of LabelEncoder's attributes for each type, and its default for an unknown key.
LABEL_TYPES: Final = {"strings": (object, "_Unused"), "int64s": (np.int64, -1), "floats": (np.float32, 0.0)}

Floats = Sequence[float]


@converts("ZipMap")
def convert_zip_map(x: Value, **labels: object) -> Value:
    return x


@converts("Scaler")
def convert_scaler(x: Value, *, offset: Floats = (0,), scale: Floats = (1,)) -> Value:
    return multiply(subtract(x, offset), scale)  # in two steps, so that a tree after it sees the same bits


@converts("Imputer")
def convert_imputer(
    x: Value,
    *,
    imputed_value_floats: Floats = (),
    replaced_value_float: float = 0.0,
    imputed_value_int64s: Sequence[int] = (),
    replaced_value_int64: int = 0,
) -> Value:
    if imputed_value_floats and np.isnan(replaced_value_float):
        return fill_nan(x, imputed_value_floats)
    replaced = replaced_value_float if imputed_value_floats else replaced_value_int64
    return where(equal(x, replaced), imputed_value_floats or imputed_value_int64s, x)


@converts("Binarizer")
def convert_binarizer(x: Value, *, threshold: float = 0.0) -> Value:
    return greater(x, threshold)


@converts("Normalizer")
def convert_normalizer(x: Value, *, norm: str = "MAX") -> Value:
    return divide_unless_zero(x, (maximum if norm == "MAX" else REDUCTIONS[f"Reduce{norm}"])(x, [-1]))


@converts("ArrayFeatureExtractor")
def convert_feature_extractor(x: Value, columns: Array) -> Value:
    return take(_as_rows(x), columns.ravel())


@converts("FeatureVectorizer")
def convert_feature_vectorizer(*parts: Value, inputdimensions: Sequence[int]) -> Value:
    rows = [_as_rows(part) for part in parts]
    require([part.shape[1] for part in rows] == list(inputdimensions), "the inputs do not have their declared sizes")
    return concatenate(rows)


def _as_rows(x: Value) -> Value:
    return x if x.ndim > 1 else x.reshape((1, x.size))


@converts("OneHotEncoder")
def convert_one_hot_encoder(
    x: Value, *, cats_int64s: Sequence[int] = (), cats_strings: Sequence[str] = (), zeros: int = 1, call: Call
) -> Value:
    keys = call.vocabulary.encode(cats_strings) if cats_strings else np.array(cats_int64s)
    codes = x if x.dtype.kind in "iuO" else truncate(x)
    return equal(codes.reshape((*x.shape, 1)), keys)


@converts("LabelEncoder")
def convert_label_encoder(x: Value, *, call: Call, **attributes: Any) -> Value:
    require("classes_strings" not in attributes, "version 1 of this op is not supported")
    keys = next(np.asarray(value) for name, value in attributes.items() if name.startswith("keys_"))
    suffix = next(name for name in attributes if name.startswith("values_")).removeprefix("values_")
    given = np.asarray(attributes[f"values_{suffix}"])
    kind = {"O": "strings", "U": "strings", "f": "floats"}.get(given.dtype.kind, "int64s")
    dtype, default = LABEL_TYPES[kind]
    default = attributes.get("default_tensor", attributes.get(f"default_{kind[:-1]}", default))
    values = np.append(given.astype(dtype), default)
    return replace(_map_labels(x, keys, values, call), dtype=np.dtype(dtype))


@converts("CategoryMapper")
def convert_category_mapper(
    x: Value,
    *,
    cats_strings: Sequence[str],
    cats_int64s: Sequence[int],
    default_int64: int = -1,
    default_string: str = "_Unused",
    call: Call,
) -> Value:
    if x.dtype.kind == "O":
        keys, values = np.array(cats_strings), np.array([*cats_int64s, default_int64], np.int64)
    else:
        keys, values = np.array(cats_int64s), np.array([*cats_strings, default_string], object)
    return replace(_map_labels(x, keys, values, call), dtype=values.dtype)


def _map_labels(x: Value, keys: Array, values: Array, call: Call) -> Value:
    """Map each element of `x` from `keys` to `values`; the last value is the default. Both may hold strings or NaN."""
    keys, values = (call.vocabulary.encode(one) if one.dtype.kind in "OU" else one for one in (keys, values))
    is_number = ~np.isnan(keys)
    rows = lookup(x, keys[is_number], np.flatnonzero(is_number), default=len(keys))
    if not is_number.all():
        rows = add(rows, affine(is_nan(x), is_number.argmin() - len(keys)))
    y = lookup(rows, range(len(values)), np.nan_to_num(values))
    return where(lookup(rows, range(len(values)), np.isnan(values)), np.nan, y) if np.isnan(values).any() else y


@converts("RegexFullMatch")
def convert_regex_match(x: Value, *, pattern: str, call: Call) -> Value:
    """Convert RegexFullMatch to a lookup table, by matching every string in the vocabulary ahead of time."""
    matches = call.evaluate(np.array(list(call.vocabulary.numbers), object))
    return lookup(x, [-1, *np.flatnonzero(matches)], [0, *matches[matches]])


# --- models ---


def transform_scores(scores: Value, post_transform: str) -> Value:
    require(post_transform in ("NONE", "LOGISTIC", "SOFTMAX"), f"the post_transform {post_transform} is not supported")
    if post_transform == "SOFTMAX":
        return softmax(scores)
    return elementwise("Sigmoid", scores) if post_transform == "LOGISTIC" else scores


@converts("LinearRegressor")
def convert_linear_regressor(
    x: Value, *, coefficients: Floats, intercepts: Floats | None = None, targets: int = 1, post_transform: str = "NONE"
) -> Value:
    return transform_scores(linear(_as_rows(x), np.reshape(coefficients, (targets, -1)), intercepts), post_transform)


@converts("LinearClassifier")
def convert_linear_classifier(
    x: Value, *, coefficients: Floats, intercepts: Floats | None = None, post_transform: str = "NONE", **labels: object
) -> list[Value | None]:
    scores = linear(_as_rows(x), np.reshape(coefficients, (-1, x.shape[-1])), intercepts)
    return [None, transform_scores(affine(scores, [-1, 1]) if scores.shape[-1] == 1 else scores, post_transform)]


@converts("SVMRegressor")
def convert_svm_regressor(
    x: Value, *, coefficients: Floats, rho: Floats, post_transform: str = "NONE", one_class: int = 0, **kernel: Any
) -> Value:
    require(not one_class, "one-class machines are not supported")
    return transform_scores(linear(_compute_kernel(_as_rows(x), **kernel), [coefficients], rho), post_transform)


@converts("SVMClassifier")
def convert_svm_classifier(
    x: Value,
    *,
    coefficients: Floats,
    rho: Floats,
    vectors_per_class: Sequence[int] = (),
    prob_a: Floats = (),
    prob_b: Floats = (),
    post_transform: str = "NONE",
    **kernel: Any,
) -> list[Value | None]:
    """Convert SVMClassifier. It gives a score for each pair of classes, or class probabilities with Platt scaling."""
    require(vectors_per_class, "a machine without support vectors is not supported")
    count, owners = len(vectors_per_class), np.repeat(range(len(vectors_per_class)), vectors_per_class)
    dual = np.reshape(coefficients, (count - 1, -1))
    weight = [dual[j - 1] * (owners == i) + dual[i] * (owners == j) for i, j in combinations(range(count), 2)]
    scores = linear(_compute_kernel(_as_rows(x), **kernel), weight, rho)
    if prob_a:
        pairs = elementwise("Sigmoid", affine(scores, np.negative(prob_a), np.negative(prob_b)))
        scores = _couple_pairwise_probabilities(clip(pairs, MIN_PAIR_PROBABILITY, 1 - MIN_PAIR_PROBABILITY), count)
    elif count == 2:
        scores = affine(scores, [-1, 1])
    return [None, transform_scores(scores, post_transform)]


def _compute_kernel(
    x: Value, *, support_vectors: Floats = (), kernel_type: str = "LINEAR", kernel_params: Floats = (), **labels: object
) -> Value:
    """Return the kernel of each row with each support vector. Without vectors, the model is linear in the row."""
    if not support_vectors:
        return x
    vectors, (gamma, offset, degree) = np.reshape(support_vectors, (-1, x.shape[-1])), kernel_params or (0, 0, 0)
    if kernel_type == "RBF":
        center = vectors.mean(axis=0).astype(np.float32)  # expanding the square cancels fewer digits around it
        x, vectors = subtract(x, center), vectors - center
        exponents = linear(x, 2 * gamma * vectors, -gamma * np.square(vectors).sum(axis=1))
        return elementwise("Exp", add(exponents, affine(total(multiply(x, x)), -gamma)))
    if kernel_type == "LINEAR":
        return linear(x, vectors)
    products = affine(linear(x, vectors), gamma, offset)
    return power(products, degree) if kernel_type == "POLY" else elementwise("Tanh", products)


def _couple_pairwise_probabilities(pairs: Value, count: int) -> Value:
    """Compute class probabilities from pairwise ones, by the second method of Wu, Lin and Weng.

    They are proportional to the solution of (Q + 1) p = 1. libsvm solves this iteratively; this uses Gaussian
    elimination.
    """
    require(pairs.shape[0] == 1, "a sample must be one row")
    placement = np.zeros((count, count, pairs.size))
    placement[*np.triu_indices(count, 1), range(pairs.size)] = 1
    weight = (placement - placement.swapaxes(0, 1)).reshape(-1, pairs.size)
    wins, losses = (
        linear(pairs, sign * weight, lower.ravel()).reshape((count, count))
        for sign, lower in ((1, np.tri(count, k=-1)), (-1, np.tri(count, k=-1).T))
    )
    matrix = subtract(multiply(total(multiply(losses, losses)), np.eye(count)), multiply(wins, losses))
    system = linear(matrix, np.eye(count + 1, count), np.ones(count + 1))
    for pivot in range(count):
        row = take(system, [pivot], 0)
        factors = subtract(take(system, [pivot], 1), np.eye(count)[:, [pivot]])
        system = subtract(system, multiply(factors, divide(row, take(row, [pivot], 1))))
    solution = take(system, count, 1).reshape((1, count))
    return divide(solution, total(solution))
