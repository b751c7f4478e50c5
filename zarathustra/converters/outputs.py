"""Adapts a model's prediction to a project's output: logits in the order of the project's classes, or values."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial, reduce
from math import prod
from typing import Any, Final, Literal

import numpy as np

from zarathustra.converters.graph.arithmetic import add, affine, clip, divide, elementwise, linear, softmax, total
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.tabular.columns import format_first_values
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.preprocessing import match_categories

MIN_PROBABILITY: Final = 1e-9  # in place of 0, whose logarithm is infinite

Wanted = Literal["logits", "values", "raw", "inferred"] | None
Choose = Callable[["Prediction", Sequence[Array]], Array]  # picks one of several ways to match the classes


class Kind(Enum):
    """The meaning of a converted model's raw output."""

    VALUES = auto()
    LOGITS = auto()  # the original reports their softmax
    PROBABILITIES = auto()
    SCORES = auto()  # raw scores, used as logits or values as the project requires


@dataclass(frozen=True)
class Prediction:
    """A converted model's symbolic output. A classifier has one column per class, or a single column if it is binary.

    `classes` are the labels that it was fitted on. Without them, its columns are the project's class codes. A binary
    classifier with a tuned `threshold` predicts its second class if that class's probability is above it.
    """

    value: Value
    kind: Kind
    classes: Sequence[Any] = ()
    threshold: float | None = None

    @property
    def is_classifier(self) -> bool:
        return self.kind in (Kind.LOGITS, Kind.PROBABILITIES) or len(self.classes) > 0

    def to_probabilities(self) -> Value:
        """Return one probability for each class."""
        if self.kind is not Kind.PROBABILITIES:
            return softmax(affine(self.value, [0, 1]) if self.value.size == 1 else self.value)
        return affine(self.value, [-1, 1], [1, 0]) if self.value.size == 1 else self.value


@dataclass(frozen=True)
class Adapted:
    """A converted model's output in the form that the project requires, such as logits in its class order.

    `value` is the symbolic output. The function `expect` turns the original model's output into the reference for
    verification. The reference is compared with `value`, or with the softmax of `value` if `has_classes` is set.
    `threshold` is the tuned threshold for the project's second class, which `value` does not include yet.
    """

    value: Value
    expect: Callable[[Array], Array]
    has_classes: bool = False
    threshold: float | None = None

    def restore_probabilities(self) -> "Adapted":
        """Return a classifier's output as the probabilities that the original reports, and any other as it is."""
        if not self.has_classes:
            return self
        return Adapted(softmax(self.value) if self.value.size > 1 else elementwise("Sigmoid", self.value), np.asarray)

    def apply_threshold(self) -> Value:
        """Return the output, shifted so that the second class has the larger logit above the threshold."""
        if self.threshold is None:
            return self.value
        threshold = np.clip(self.threshold, MIN_PROBABILITY, 1 - MIN_PROBABILITY)
        return affine(self.value, shift=[0, np.log((1 - threshold) / threshold)][-self.value.size :])


def label_prediction(model: Any, value: Value, kind: Kind) -> Prediction:
    """Wrap a booster's output as a `Prediction`, with the class labels from its scikit-learn wrapper, if any."""
    if kind is Kind.LOGITS and value.size == 1 and type(model).__name__.endswith("Regressor"):
        return Prediction(elementwise("Sigmoid", value), Kind.VALUES)
    classes = getattr(model, "classes_", None)
    return Prediction(value, kind, () if classes is None or kind is Kind.VALUES else list(classes))


def normalize(x: Value) -> Value:
    """Scale one-versus-rest probabilities so that they sum to 1."""
    positive = clip(x, MIN_PROBABILITY / 100)
    return divide(positive, total(positive))


def adapt(
    prediction: Prediction,
    shape: Shape,
    wanted: Wanted,
    labels: Sequence[str],
    *,
    has_names: bool,
    choose: Choose = lambda _, matches: matches[0],
) -> Adapted:
    """Return a prediction as the project's output of this shape. `labels` are the project's classes, if it names any.

    Raises Invalid(BAD_SHAPE) if the model is of the wrong kind, or has other classes or another size.
    """
    x, kind, size = prediction.value, prediction.kind, prod(shape)
    if wanted == "logits" and kind is Kind.VALUES:
        raise Invalid(Reason.BAD_SHAPE, "the project needs a classifier, but the model is a regressor")
    if wanted == "values" and prediction.is_classifier:
        raise Invalid(Reason.BAD_SHAPE, "the project needs a regressor, but the model is a classifier")
    if len(shape) == 1 and (prediction.is_classifier or (wanted == "logits" and x.size != size)):
        matches = _match_classes(prediction, max(size, 2), labels, has_names=has_names)
        codes = choose(prediction, matches) if len(matches) > 1 else matches[0]
        expect = partial(_reorder_class_probabilities, codes, max(size, 2), kind)
        return Adapted(_to_logits(prediction, codes, size), expect, True, _orient_threshold(prediction, codes, size))
    if x.size != size:
        why = f"the model's output has shape {x.shape}, but the project needs {shape}"
        advice = ". For one model per target, fit a MultiOutputRegressor" if wanted == "values" and x.size == 1 else ""
        raise Invalid(Reason.BAD_SHAPE, why + advice)
    if kind is Kind.PROBABILITIES and wanted != "raw":
        return Adapted(
            _log_probabilities(x).reshape(shape), lambda original: np.log(np.maximum(original, MIN_PROBABILITY))
        )
    return Adapted(x.reshape(shape), np.asarray)


def _match_classes(prediction: Prediction, count: int, labels: Sequence[str], *, has_names: bool) -> list[Array]:
    """Return each possible list of the project's class codes for the model's classes, the likeliest first.

    Labels such as 1 and 2 may be class names or codes. Names come first if the model was fitted on a DataFrame.
    """
    found, own = list(prediction.classes), max(prediction.value.size, 2)
    if not found and own != count:
        raise Invalid(Reason.BAD_SHAPE, f"the model has {own} classes, but the project has {count}")
    is_code_first = not found or (not has_names and not any(isinstance(one, str) for one in found))
    found = found or list(range(count))
    texts = np.array([str(one) for one in found], object)
    numbers = np.array([one if isinstance(one, str) else float(one) for one in found], object)
    as_names = np.maximum(match_categories(labels, texts), match_categories(labels, numbers))
    as_codes = match_categories([str(code) for code in range(count)], numbers)
    candidates = [as_codes, as_names] if is_code_first else [as_names, as_codes]
    if set(numbers) <= {0, 1}:  # a Booster that was fitted on booleans only knows 0 and 1
        candidates.append(match_categories(labels, np.array([str(bool(one)) for one in numbers], object)))
    if not labels and own == count:
        candidates.append(np.arange(count))
    valid = [tuple(codes.tolist()) for codes in candidates if (codes >= 0).all() and len(set(codes)) == len(codes)]
    if valid:
        is_ambiguous = bool(labels) and not any(isinstance(one, str | bool | np.bool_) for one in found)
        return [np.array(codes) for codes in dict.fromkeys(valid if is_ambiguous else valid[:1])]
    wanted = format_first_values(labels or range(count))
    raise Invalid(
        Reason.BAD_SHAPE, f"the model has the classes {format_first_values(found)}, but the project has {wanted}"
    )


def _orient_threshold(prediction: Prediction, codes: Array, size: int) -> float | None:
    if prediction.threshold is None:
        return None
    require(size <= 2, "a tuned threshold needs a project with two classes")
    return prediction.threshold if codes[1] == 1 else 1 - prediction.threshold


def average(members: Sequence[Adapted], weights: Array, *, are_logits: bool) -> Adapted:
    """Return the weighted mean of several models' values or probabilities, with the mean of their thresholds."""
    shares, values = weights / weights.sum(), [member.value for member in members]
    if not are_logits:
        return Adapted(reduce(add, map(affine, values, shares)), np.asarray)
    probabilities = [Prediction(value, Kind.LOGITS).to_probabilities() for value in values]
    logits = _log_probabilities(reduce(add, map(affine, probabilities, shares)))
    thresholds = [0.5 if member.threshold is None else member.threshold for member in members]
    threshold = None if all(member.threshold is None for member in members) else float(shares @ thresholds)
    return Adapted(logits if values[0].size > 1 else linear(logits, [[-1, 1]]), np.asarray, True, threshold)


def _to_logits(prediction: Prediction, codes: Array, size: int) -> Value:
    """Return the project's logits. A class that the model has never seen gets MIN_PROBABILITY."""
    count, x = max(size, 2), prediction.value.reshape((prediction.value.size,))
    if prediction.kind is Kind.PROBABILITIES or len(codes) < count:
        x = _log_probabilities(replace(prediction, value=x).to_probabilities())
    if x.size == size and np.array_equal(codes, np.arange(count)):
        return x
    placement = np.equal.outer(np.arange(count), codes).astype(np.float64)
    weight, bias = placement[:, -x.size :], np.log(MIN_PROBABILITY) * (1 - placement.sum(axis=1))
    return linear(x, weight, bias) if size > 1 else linear(x, np.diff(weight, axis=0), np.diff(bias))


def _log_probabilities(probabilities: Value) -> Value:
    return elementwise("Log", clip(probabilities, MIN_PROBABILITY))


def _reorder_class_probabilities(codes: Array, count: int, kind: Kind, original: Array) -> Array:
    placed = np.zeros((len(original), count))
    placed[:, codes] = compute_probabilities(original, are_logits=kind is Kind.SCORES)
    return placed


def compute_probabilities(outputs: Array, *, are_logits: bool) -> Array:
    """Convert a classifier's outputs to probabilities, rows × classes. A binary one may have a single output column."""
    x = np.asarray(outputs, np.float64).reshape(len(outputs), -1)
    if x.shape[1] == 1:
        x = np.hstack([np.zeros_like(x) if are_logits else 1 - x, x])
    with np.errstate(all="ignore"):
        x = np.exp(x - x.max(axis=1, keepdims=True)) if are_logits else x
        return np.asarray(x / x.sum(axis=1, keepdims=True))
