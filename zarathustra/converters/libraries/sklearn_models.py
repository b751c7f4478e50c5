"""Converter for scikit-learn's estimators. Pipelines and ensembles may contain models of the other libraries."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial, reduce
from itertools import combinations
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    affine,
    clip,
    divide,
    elementwise,
    greater,
    linear,
    multiply,
    subtract,
    total,
)
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.shaping import concatenate, take
from zarathustra.converters.libraries import find_converter, sklearn_trees
from zarathustra.converters.libraries.sklearn_code import UNNAMED, is_custom, require_fitted_columns, trace
from zarathustra.converters.libraries.sklearn_steps import find_by_class, transform
from zarathustra.converters.outputs import Kind, Prediction, normalize
from zarathustra.converters.tabular.columns import Columns, require_numbers
from zarathustra.converters.tabular.features import ADD, Frame, compute_features, join, project, to_frame, to_vector

ACTIVATIONS: Final = {"relu": "ReLU", "tanh": "Tanh", "logistic": "Sigmoid", "exp": "Exp"}
INVERSE_FUNCTIONS: Final[Mapping[object, Callable[[Value], Value]]] = {
    None: lambda x: x,
    np.exp: lambda x: elementwise("Exp", x),
    np.expm1: lambda x: affine(elementwise("Exp", x), shift=-1),
    np.square: lambda x: multiply(x, x),
}
SCALERS: Final = ("StandardScaler", "MinMaxScaler", "MaxAbsScaler", "RobustScaler")
TIE_MARGIN: Final = 2e-5  # in logits: a probability that equals the threshold, as a forest's often does, is positive

Convert = Callable[[Any, Frame, Columns], Prediction]


def list_inputs(model: Any) -> tuple[int, Sequence[str] | None]:
    if hasattr(model, "steps"):
        first = next(step for _, step in model.steps if step not in (None, "passthrough"))
        return list_inputs(first) if is_custom(first) else find_converter(first).list_inputs(first)
    if hasattr(model, "threshold") and hasattr(model, "estimator") and not hasattr(model, "estimator_"):
        return find_converter(model.estimator).list_inputs(model.estimator)  # it wraps a model that is already fitted
    if hasattr(model, "best_estimator_"):
        return find_converter(model.best_estimator_).list_inputs(model.best_estimator_)
    names = getattr(model, "feature_names_in_", None)
    if names is not None and hasattr(model, "transformers_"):  # the project need not have a column that it drops
        kept = [model._transformer_to_input_indices[name] for name, step, _ in model.transformers_ if step != "drop"]
        names = np.where(np.isin(np.arange(len(names)), np.concatenate(kept)), names, "")
    return (int(getattr(model, "n_features_in_", 0)), None) if names is None else (len(names), list(map(str, names)))


def predict(model: Any, table: Any) -> Any:
    methods = ("predict_proba", "decision_function", "predict") if hasattr(model, "classes_") else ("predict",)
    return next(getattr(model, name) for name in methods if hasattr(model, name))(table)


def convert(model: Any, frame: Frame, columns: Columns) -> Prediction:
    converter = find_by_class({**ESTIMATORS, **WRAPPERS}, model)
    given = frame if converter in WRAPPERS.values() else require_numbers(frame).uncast().widen()
    return converter(model, given, columns)


def _convert_any(model: Any, frame: Frame, columns: Columns) -> Prediction:
    return find_converter(model).convert(model, frame, columns)


def _to_prediction(model: Any, value: Value, kind: Kind) -> Prediction:
    """Wrap a converted output as a `Prediction`: with class labels for a classifier, and else as plain values."""
    return (
        Prediction(value, kind, list(model.classes_)) if hasattr(model, "classes_") else Prediction(value, Kind.VALUES)
    )


# ---- linear models, neural networks and kernels


def _convert_linear(model: Any, frame: Frame, _: Columns) -> Prediction:
    weight = model.coef_.toarray() if hasattr(model.coef_, "toarray") else model.coef_
    scores = project(frame, weight, model.intercept_)
    if type(getattr(getattr(model, "_base_loss", None), "link", None)).__name__ == "LogLink":
        return Prediction(elementwise("Exp", scores), Kind.VALUES)
    if not hasattr(model, "predict_proba"):
        return _to_prediction(model, scores, Kind.SCORES)
    loss = getattr(model, "loss", None)
    require(loss != "modified_huber", "SGDClassifier with the loss modified_huber is not supported")
    is_one_versus_rest = (
        loss or getattr(model, "solver", "") == "liblinear" or getattr(model, "multi_class", "") == "ovr"
    )
    if is_one_versus_rest and scores.size > 1:
        return _to_prediction(model, normalize(elementwise("Sigmoid", scores)), Kind.PROBABILITIES)
    return _to_prediction(model, scores, Kind.LOGITS)


def _convert_perceptron(model: Any, frame: Frame, _: Columns) -> Prediction:
    x = project(frame, model.coefs_[0].T, model.intercepts_[0])
    for weight, bias in zip(model.coefs_[1:], model.intercepts_[1:], strict=True):
        x = linear(
            x if model.activation == "identity" else elementwise(ACTIVATIONS[model.activation], x), weight.T, bias
        )
    require(model.out_activation_ != "logistic" or x.size == 1, "multi-label classification is not supported")
    return _to_prediction(model, elementwise("Exp", x) if model.out_activation_ == "exp" else x, Kind.LOGITS)


def _convert_naive_bayes(model: Any, frame: Frame, _: Columns) -> Prediction:
    x = affine(subtract(to_vector(frame), model.theta_), 1 / np.sqrt(2 * model.var_))
    constants = np.log(model.class_prior_) - np.log(model.var_).sum(axis=1) / 2
    return _to_prediction(model, affine(total(multiply(x, x)).reshape(constants.shape), -1, constants), Kind.LOGITS)


def _convert_support_vectors(model: Any, frame: Frame, columns: Columns) -> Prediction:
    name, count = type(model).__name__, len(getattr(model, "classes_", ()))
    require(model.kernel in ("rbf", "linear"), f"{name} is supported only with the kernels rbf and linear")
    require(
        not hasattr(model, "predict_proba"), f"{name}(probability=True) is not supported: use CalibratedClassifierCV"
    )
    vectors, weights = (one.toarray() if model._sparse else one for one in (model.support_vectors_, model.dual_coef_))
    if count < 3:
        return _to_prediction(model, _sum_kernels(model, frame, vectors, weights), Kind.SCORES)
    require(model.decision_function_shape == "ovr", f"{name} is supported only with decision_function_shape='ovr'")
    owners, pairs = np.repeat(np.arange(count), model.n_support_), list(combinations(range(count), 2))
    pairwise = np.array([weights[j - 1] * (owners == i) + weights[i] * (owners == j) for i, j in pairs])
    duels = _sum_kernels(model, frame, vectors, pairwise)
    signs = np.transpose([np.eye(count)[i] - np.eye(count)[j] for i, j in pairs])
    votes, margins = linear(greater(duels, 0), signs, (signs < 0).sum(axis=1)), linear(duels, signs)
    sizes = add(clip(margins, 0), clip(affine(margins, -1), 0))
    columns.is_exact = False
    return _to_prediction(model, add(votes, divide(margins, affine(sizes, 3, 3))), Kind.SCORES)


def _sum_kernels(model: Any, frame: Frame, vectors: Array, weights: Array) -> Value:
    if model.kernel == "linear":
        return project(frame, weights @ vectors, model.intercept_)
    center = vectors.mean(axis=0)  # keeps the expanded square accurate in float32
    x, centered = to_vector(frame.then(ADD, -center)), vectors - center
    squares = add(linear(x, -2 * centered, (centered**2).sum(axis=1)), total(multiply(x, x)))
    return linear(elementwise("Exp", affine(squares, -model._gamma)), weights, model.intercept_)


# ---- models that contain other models


def _convert_pipeline(model: Any, frame: Frame, columns: Columns) -> Prediction:
    for _, step in model.steps[:-1]:
        frame = transform(step, frame, columns)
    last = model.steps[-1][1]
    count, names = find_converter(last).list_inputs(last)
    require_fitted_columns(last, frame, count, names)
    is_unnamed = names and frame.names and UNNAMED in frame.names
    return _convert_any(last, frame.rename(names) if is_unnamed else frame, columns)


def _convert_threshold(model: Any, frame: Frame, columns: Columns) -> Prediction:
    """Convert a FixedThresholdClassifier or a TunedThresholdClassifierCV."""
    inner = getattr(model, "estimator_", model.estimator)
    prediction = _convert_any(inner, frame, columns)
    is_tuned = hasattr(model, "best_threshold_")
    threshold = model.best_threshold_ if is_tuned else model.threshold
    positive = model._curve_scorer._get_pos_label() if is_tuned else model.pos_label
    is_probability = model.response_method != "decision_function" and hasattr(inner, "predict_proba")
    is_logit = prediction.kind is not Kind.PROBABILITIES and getattr(inner, "loss", None) != "exponential"
    require(is_probability or is_logit, 'set response_method="predict_proba" for the threshold of this classifier')
    if threshold == "auto":
        threshold = 0.5
    elif not is_probability:
        threshold = 1 / (1 + np.exp(-threshold))
    threshold -= TIE_MARGIN * threshold * (1 - threshold)
    is_second = positive is None or positive == inner.classes_[1]
    return replace(prediction, threshold=float(threshold if is_second else 1 - threshold))


def _convert_search(model: Any, frame: Frame, columns: Columns) -> Prediction:
    return _convert_any(model.best_estimator_, frame, columns)


def _convert_transformed_target(model: Any, frame: Frame, columns: Columns) -> Prediction:
    x, step = _convert_any(model.regressor_, frame, columns).value, model.transformer_
    if type(step).__name__ in SCALERS:
        low, high = np.asarray(step.inverse_transform(np.outer([0.0, 1.0], np.ones(x.size))))
        return Prediction(affine(x, high - low, low), Kind.VALUES)
    require(hasattr(step, "inverse_func"), "TransformedTargetRegressor supports scalers, and func with inverse_func")
    if step.inverse_func in INVERSE_FUNCTIONS:
        return Prediction(INVERSE_FUNCTIONS[step.inverse_func](x), Kind.VALUES)
    was_exact, was_traced = columns.is_exact, columns.is_traced
    found = trace(partial(step.inverse_func, **step.inv_kw_args or {}), "inverse_func", to_frame(x), columns)
    columns.is_exact, columns.is_traced = was_exact, was_traced  # no tree and no column is affected
    return Prediction(compute_features(found.features), Kind.VALUES)


def _average(model: Any, values: Sequence[Value], weights: Sequence[float] | None = None) -> Prediction:
    shares = np.divide(weights, np.sum(weights)) if weights is not None else [1 / len(values)] * len(values)
    return _to_prediction(model, reduce(add, map(affine, values, shares)), Kind.PROBABILITIES)


def _predict_member(member: Any, frame: Frame, columns: Columns) -> Value:
    """Convert one member of an ensemble, and return its probabilities or regression values."""
    prediction = _convert_any(member, frame, columns)
    return prediction.to_probabilities() if prediction.is_classifier else prediction.value


def _convert_voting(model: Any, frame: Frame, columns: Columns) -> Prediction:
    require(getattr(model, "voting", "soft") == "soft", "VotingClassifier is supported only with voting='soft'")
    return _average(model, [_predict_member(one, frame, columns) for one in model.estimators_], model._weights_not_none)


def _convert_bagging(model: Any, frame: Frame, columns: Columns) -> Prediction:
    values = []
    for member, features in zip(model.estimators_, model.estimators_features_, strict=True):
        value = _predict_member(member, frame.select(features).rename(None), columns)
        if hasattr(model, "classes_"):  # a member's sample may lack a class
            value = linear(value, np.eye(len(model.classes_))[:, member.classes_])
        values.append(value)
    return _average(model, values)


def _convert_stacking(model: Any, frame: Frame, columns: Columns) -> Prediction:
    parts = []
    methods = [method for method in model.stack_method_ if method != "drop"]
    for member, method in zip(model.estimators_, methods, strict=True):
        prediction = _convert_any(member, frame, columns)
        require(method != "predict" or not prediction.is_classifier, "stacking predicted classes is not supported")
        part = to_frame(prediction.to_probabilities() if method == "predict_proba" else prediction.value)
        parts.append(part.select([1]) if method == "predict_proba" and len(part.features) == 2 else part)
    stacked = join([*parts, frame] if model.passthrough else parts).rename(None)
    final = _convert_any(model.final_estimator_, stacked, columns)
    return _to_prediction(model, final.value, final.kind)


def _convert_one_versus_rest(model: Any, frame: Frame, columns: Columns) -> Prediction:
    require(not model.multilabel_, "multi-label classification is not supported")
    if not hasattr(model, "predict_proba"):
        return _to_prediction(
            model, concatenate([_convert_any(one, frame, columns).value for one in model.estimators_]), Kind.SCORES
        )
    positive = concatenate([take(_predict_member(one, frame, columns), [1]) for one in model.estimators_])
    return _to_prediction(model, normalize(positive) if positive.size > 1 else positive, Kind.PROBABILITIES)


def _convert_multi_output(model: Any, frame: Frame, columns: Columns) -> Prediction:
    return Prediction(concatenate([_convert_any(one, frame, columns).value for one in model.estimators_]), Kind.VALUES)


def _convert_calibrated(model: Any, frame: Frame, columns: Columns) -> Prediction:
    require(model.method in ("sigmoid", "isotonic"), f"calibration with method={model.method!r} is not supported")
    values = []
    for member in model.calibrated_classifiers_:
        prediction = _convert_any(member.estimator, frame, columns)
        x = prediction.value if hasattr(member.estimator, "decision_function") else prediction.to_probabilities()
        scores = [take(x, [index]) for index in range(x.size)][-len(member.calibrators) :]
        calibrated = concatenate(list(map(_calibrate, member.calibrators, scores)))
        values.append(normalize(calibrated) if calibrated.size > 1 else calibrated)
    columns.is_exact &= model.method == "sigmoid"  # isotonic steps can be narrower than float32's rounding
    return _average(model, values)


def _calibrate(calibrator: Any, score: Value) -> Value:
    if hasattr(calibrator, "a_"):
        return elementwise("Sigmoid", affine(score, -calibrator.a_, -calibrator.b_))
    x, y = calibrator.X_thresholds_.astype(np.float64), calibrator.y_thresholds_.astype(np.float64)
    ramps = clip(affine(affine(score, shift=-x[:-1]), 1 / np.diff(x)), 0, 1)
    return linear(ramps, [np.diff(y)], y[0])


ESTIMATORS: Final[Mapping[str, Convert]] = {
    "BaseDecisionTree": sklearn_trees.convert_averaged,
    "ForestClassifier": sklearn_trees.convert_averaged,
    "ForestRegressor": sklearn_trees.convert_averaged,
    "BaseGradientBoosting": sklearn_trees.convert_gradient_boosting,
    "BaseHistGradientBoosting": sklearn_trees.convert_histogram_boosting,
    "AdaBoostClassifier": sklearn_trees.convert_adaboost,
    "LinearModel": _convert_linear,
    "LinearClassifierMixin": _convert_linear,
    "BaseSGDRegressor": _convert_linear,
    "_GeneralizedLinearRegressor": _convert_linear,
    "BaseMultilayerPerceptron": _convert_perceptron,
    "GaussianNB": _convert_naive_bayes,
    "BaseSVC": _convert_support_vectors,
    "SVR": _convert_support_vectors,
    "NuSVR": _convert_support_vectors,
}
WRAPPERS: Final[Mapping[str, Convert]] = {
    "Pipeline": _convert_pipeline,
    "BaseThresholdClassifier": _convert_threshold,
    "BaseSearchCV": _convert_search,
    "FrozenEstimator": lambda model, frame, columns: _convert_any(model.estimator, frame, columns),
    "TransformedTargetRegressor": _convert_transformed_target,
    "_BaseVoting": _convert_voting,
    "BaggingClassifier": _convert_bagging,
    "BaggingRegressor": _convert_bagging,
    "_BaseStacking": _convert_stacking,
    "OneVsRestClassifier": _convert_one_versus_rest,
    "MultiOutputRegressor": _convert_multi_output,
    "CalibratedClassifierCV": _convert_calibrated,
}
