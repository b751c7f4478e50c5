"""Converters for scikit-learn's transformers. Each maps a step's input `Frame` to its output `Frame`."""

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import affine, clip, divide, elementwise, multiply, subtract, total
from zarathustra.converters.graph.builder import Array, Value, require
from zarathustra.converters.graph.shaping import take
from zarathustra.converters.libraries.sklearn_bins import convert_bins, convert_splines
from zarathustra.converters.libraries.sklearn_code import (
    UNNAMED,
    convert_custom,
    convert_function,
    is_custom,
    list_output_names,
    require_fitted_columns,
)
from zarathustra.converters.tabular.columns import Columns, find_codes, require_numbers
from zarathustra.converters.tabular.features import (
    ADD,
    CLIP,
    DIVIDE,
    FILL,
    MULTIPLY,
    Feature,
    Frame,
    Function,
    join,
    project,
    to_frame,
    to_vector,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

Step = Callable[[Any, Frame, Columns], Frame]


def find_by_class[Found](table: Mapping[str, Found], model: Any) -> Found:
    """Look up a model's class, or its nearest scikit-learn base class, in a table of converters.

    Raises Invalid(UNKNOWN_OP) with the class name if there is no entry.
    """
    for base in type(model).__mro__:
        if base.__module__.startswith("sklearn.") and base.__name__ in table:
            return table[base.__name__]
    raise Invalid(Reason.UNKNOWN_OP, f"{type(model).__name__} is not supported")


def transform(step: Any, frame: Frame, columns: Columns) -> Frame:
    """Convert a fitted transformer of a scikit-learn pipeline, and return its symbolic output columns."""
    if step is None or isinstance(step, str):
        return Frame(()) if step == "drop" else frame
    if hasattr(step, "fit_resample"):  # a sampler of imbalanced-learn acts in training only
        return frame
    if hasattr(step, "convert_frame"):  # a step of our own baseline
        converted: Frame = step.convert_frame(frame)
        return converted
    frame = match_columns(step, frame)
    convert = convert_custom if is_custom(step) else find_by_class(STEPS, step)
    if convert in KEEP_DATAFRAMES:
        found = convert(step, frame, columns)
        return found.rename(names) if found.names is None and (names := list_output_names(step)) else found
    found = convert(step, require_numbers(frame if convert is _convert_encoder else frame.uncast()).widen(), columns)
    return replace(found, is_flat=False).rename(list_output_names(step) or None)


def match_columns(step: Any, frame: Frame) -> Frame:
    """Return a step's input under the names that it was fitted on. Raises Invalid if the columns are others."""
    if hasattr(step, "steps"):  # its first step is checked
        return frame
    names = getattr(step, "feature_names_in_", None)
    names = None if names is None else list(map(str, names))
    require_fitted_columns(step, frame, getattr(step, "n_features_in_", 0), names)
    return frame.rename(names) if names and frame.names else frame


def _convert_pipeline(pipeline: Any, frame: Frame, columns: Columns) -> Frame:
    return reduce(lambda given, step: transform(step[1], given, columns), pipeline.steps, frame)


def _convert_column_transformer(step: Any, frame: Frame, columns: Columns) -> Frame:
    require(not step.transformer_weights, "transformer_weights is not supported")
    parts = []
    for name, one, selector in step.transformers_:
        if len(indices := step._transformer_to_input_indices[name]):
            parts.append(transform(one, replace(frame.select(indices), is_flat=np.isscalar(selector)), columns))
    return _join_parts(step, parts, is_sparse=step.sparse_output_)


def _convert_feature_union(step: Any, frame: Frame, columns: Columns) -> Frame:
    require(not step.transformer_weights, "transformer_weights is not supported")
    parts = [transform(one, frame, columns) for _, one in step.transformer_list]
    return _join_parts(step, parts, is_sparse=any(part.is_sparse for part in parts))


def _join_parts(step: Any, parts: Sequence[Frame], *, is_sparse: bool) -> Frame:
    if (names := list_output_names(step)) is None:
        return join(parts, is_sparse=is_sparse).rename(None)
    frame = Frame(tuple(feature for part in parts for feature in part.features))
    return frame.rename(names or [UNNAMED] * len(frame.features))


def _impute(step: Any, frame: Frame, _: Columns) -> Frame:
    marker = step.missing_values
    require(isinstance(marker, float) and np.isnan(marker), "SimpleImputer is supported only with missing_values=nan")
    kept = [index for index, value in enumerate(step.statistics_) if isinstance(value, str) or not np.isnan(value)]
    filled = frame.select(kept).then(FILL, step.statistics_[kept].tolist())
    flagged = frame.select(step.indicator_.features_).features if step.add_indicator else ()
    return replace(filled, features=(*filled.features, *map(_indicate_missing, flagged)))


def _indicate_missing(feature: Feature) -> Feature:
    if feature.is_discrete:
        return feature.encode(np.not_equal(values := feature.tabulate(), values).astype(np.float32))  # also objects
    is_missing = np.isnan(feature.transform(np.array([1, 1, np.nan], np.float32)))
    return replace(feature, keys=np.zeros(1, np.float32)).encode(is_missing.astype(np.float32))


def _standardize(step: Any, frame: Frame, _: Columns) -> Frame:
    """Convert a scikit-learn StandardScaler.

    Newer versions of scikit-learn round the mean and scale to the input's dtype. This tests whether the installed
    version does so, and follows it.
    """
    probe = copy.deepcopy(step).set_params(with_mean=True, with_std=False).set_output(transform="default")
    probe.mean_ = np.full(step.n_features_in_, 1 + 2.0**-30)
    is_rounded = not probe.transform(np.ones((1, step.n_features_in_), np.float32)).any()
    mean, scale = (one.tolist() if is_rounded and one is not None else one for one in (step.mean_, step.scale_))
    frame = frame.then(ADD, [-one for one in mean]) if step.with_mean else frame
    if step.with_std and frame.is_sparse:
        return frame.then(MULTIPLY, 1 / step.scale_)
    return frame.then(DIVIDE, scale) if step.with_std else frame


def _scale_to_range(step: Any, frame: Frame, _: Columns) -> Frame:
    frame = frame.then(MULTIPLY, step.scale_).then(ADD, step.min_)
    return frame.then(CLIP, [tuple(step.feature_range)] * len(frame.features)) if step.clip else frame


def _convert_robust_or_max_abs(step: Any, frame: Frame, _: Columns) -> Frame:
    """Convert a RobustScaler or a MaxAbsScaler."""
    frame = frame.then(ADD, -step.center_) if getattr(step, "with_centering", False) else frame
    if step.scale_ is not None:
        frame = frame.then(MULTIPLY, 1 / step.scale_) if frame.is_sparse else frame.then(DIVIDE, step.scale_)
    return frame.then(CLIP, [(-1, 1)] * len(frame.features)) if getattr(step, "clip", False) else frame


def _transform_power(step: Any, frame: Frame, _: Columns) -> Frame:
    """Convert a scikit-learn PowerTransformer.

    The power transform and the subtraction of the mean become one step, which avoids floating-point cancellation for
    negative powers.
    """
    from scipy import special, stats

    is_box_cox = step.method == "box-cox"
    compute = special.boxcox if is_box_cox else getattr(step, "_yeo_johnson_transform", stats.yeojohnson)
    function = Function(
        "PowerTransformer",
        lambda x, parameter: compute(x, parameter[0]).astype(x.dtype) - parameter[1],
        lambda x, parameters: (_convert_box_cox if is_box_cox else _convert_yeo_johnson)(x, *np.transpose(parameters)),
    )
    if not step.standardize:
        return frame.then(function, [(power, 0.0) for power in step.lambdas_])
    parameters = list(zip(step.lambdas_, step._scaler.mean_.tolist(), strict=True))
    return frame.then(function, parameters).then(DIVIDE, step._scaler.scale_.tolist())


def _convert_box_cox(x: Value, powers: Array, means: Array) -> Value:
    return affine(elementwise("Exp", affine(elementwise("Log", x), powers)), 1 / powers, -1 / powers - means)


def _convert_yeo_johnson(x: Value, powers: Array, means: Array) -> Value:
    positive = _convert_box_cox(clip(affine(x, 1, 1), 1), powers, means)
    return subtract(positive, _convert_box_cox(clip(affine(x, -1, 1), 1), 2 - powers, 0 * means))


def _transform_quantiles(step: Any, frame: Frame, _: Columns) -> Frame:
    function = Function("QuantileTransformer", lambda x, quantiles: step._transform_col(x.copy(), quantiles, False))
    return frame.then(function, step.quantiles_.T)


def _convert_encoder(step: Any, frame: Frame, columns: Columns) -> Frame:
    """Convert a one-hot, ordinal or target encoder, by letting it transform every value that a column can have."""
    pairs = zip(frame.features, step.categories_, strict=True)
    features = [columns.discretize(feature, known.tolist()) for feature, known in pairs]
    values = [feature.tabulate() for feature in features]
    encoder = copy.deepcopy(step).set_output(transform="default")
    if getattr(step, "handle_unknown", "") == "error":
        is_ordinal = hasattr(step, "unknown_value")
        encoder.set_params(handle_unknown="use_encoded_value" if is_ordinal else "ignore")
        encoder.unknown_value = -1
        for feature, found, known in zip(features, values, step.categories_, strict=True):
            _restrict_to_known(feature, found, known, columns)
    length = max(map(len, values))
    table = encoder.transform(np.column_stack([np.resize(found, length).astype(object) for found in values]))
    is_sparse = hasattr(table, "toarray")
    starts, dtype = np.cumsum([0, *_count_outputs(step)]), np.result_type(table.dtype, np.float32)
    encoded: list[Feature] = []
    for feature, found, start, stop in zip(features, values, starts, starts[1:], strict=False):
        block = table[: len(found), start:stop]
        encoded += map(feature.encode, (block.toarray() if is_sparse else block).T.astype(dtype))
    return Frame(tuple(encoded), is_sparse)


def _count_outputs(encoder: Any) -> Sequence[int]:
    if hasattr(encoder, "sparse_output"):
        return list(encoder._n_features_outs)
    is_multiclass = getattr(encoder, "target_type_", "") == "multiclass"
    return [len(encoder.classes_) if is_multiclass else 1] * len(encoder.categories_)


def _restrict_to_known(feature: Feature, values: Array, known: Array, columns: Columns) -> None:
    if not columns.is_input(feature):
        return
    is_known = find_codes(values, known.tolist()) >= 0
    is_known[-1] |= values[-1] != values[-1] and known[-1] != known[-1]  # both are NaN
    if not (feature.is_encoded and is_known[-2]):  # a computed category may stand for all other numbers
        columns.accepted[feature.index] = np.append(feature.keys, np.float32(np.nan))[np.delete(is_known, -2)]


def _reduce_dimensions(step: Any, frame: Frame, _: Columns) -> Frame:
    """Convert a PCA or a TruncatedSVD."""
    weight = step.components_.astype(np.float64)
    if getattr(step, "whiten", False):
        weight = weight / np.sqrt(step.explained_variance_)[:, None]
    centered = frame.then(ADD, -step.mean_) if hasattr(step, "mean_") else frame
    return to_frame(project(centered, weight))


def _expand_polynomial(step: Any, frame: Frame, _: Columns) -> Frame:
    count, degree = len(frame.features), step.powers_.sum(axis=1).max()
    extended = project(frame, np.eye(count + 1, count), np.eye(count + 1)[-1])  # a final 1 pads the lower degrees
    factors = [np.repeat(np.arange(count + 1), [*powers, degree - powers.sum()]) for powers in step.powers_]
    return to_frame(reduce(multiply, [take(extended, indices) for indices in np.transpose(factors)]))


def _normalize(step: Any, frame: Frame, _: Columns) -> Frame:
    require(step.norm == "l2", "Normalizer is supported only with norm='l2'")
    x = to_vector(frame)
    return to_frame(divide(x, clip(elementwise("Sqrt", total(multiply(x, x))), 1e-11)))


def _measure_cluster_distances(step: Any, frame: Frame, _: Columns) -> Frame:
    differences = affine(to_vector(frame), shift=-step.cluster_centers_)
    return to_frame(elementwise("Sqrt", total(multiply(differences, differences))).reshape((step.n_clusters,)))


STEPS: Final[Mapping[str, Step]] = {
    "Pipeline": _convert_pipeline,
    "ColumnTransformer": _convert_column_transformer,
    "FeatureUnion": _convert_feature_union,
    "FunctionTransformer": convert_function,
    "SimpleImputer": _impute,
    "StandardScaler": _standardize,
    "MinMaxScaler": _scale_to_range,
    "MaxAbsScaler": _convert_robust_or_max_abs,
    "RobustScaler": _convert_robust_or_max_abs,
    "PowerTransformer": _transform_power,
    "QuantileTransformer": _transform_quantiles,
    "OneHotEncoder": _convert_encoder,
    "OrdinalEncoder": _convert_encoder,
    "TargetEncoder": _convert_encoder,
    "PCA": _reduce_dimensions,
    "TruncatedSVD": _reduce_dimensions,
    "PolynomialFeatures": _expand_polynomial,
    "KBinsDiscretizer": convert_bins,
    "SplineTransformer": convert_splines,
    "KMeans": _measure_cluster_distances,
    "MiniBatchKMeans": _measure_cluster_distances,
    "Normalizer": _normalize,
    "SelectorMixin": lambda step, frame, _: frame.select(step.get_support(indices=True)),
}
# These pass dates, categories and columns that the project lacks on, and they set the names of their own output.
KEEP_DATAFRAMES: Final = (
    _convert_pipeline,
    _convert_column_transformer,
    _convert_feature_union,
    convert_function,
    convert_custom,
)
