"""`import_model`: converts a model, adapts its output to the project, and checks the result against the original."""

import re
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from math import prod
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.preprocessing import Preprocessing, RawColumn, RawPreprocessing
from zarathustra.sdk.converters.builder import Array, declare_input, write_model
from zarathustra.sdk.converters.columns import Columns
from zarathustra.sdk.converters.libraries import find_converter
from zarathustra.sdk.converters.loading import OnnxFile, load_model, require_library, summarize
from zarathustra.sdk.converters.outputs import Kind, Prediction, Wanted, adapt
from zarathustra.sdk.converters.precision import READINGS, Reading, read_as_float32
from zarathustra.sdk.converters.verification import Original, verify

DEFAULT_NAME: Final = re.compile(r"(Column_|f)?(\d+)")  # what libraries call the columns of an array
SMALLER: Final = "Use fewer or shallower trees (n_estimators, max_depth, num_leaves), or fewer and narrower layers"


@dataclass(frozen=True)
class Signature:
    """A model's inputs, and the shape of one sample of each output. A classifier has a logit for each class."""

    inputs: tuple[Input, ...]
    outputs: Mapping[str, Shape]
    is_classifier: bool


def import_model(
    model: Any,
    architecture: OpenArchitecture,
    *,
    rows: Array | Mapping[str, Array] | None = None,
    preprocessing: Preprocessing | None = None,
    outputs: Wanted = None,
) -> bytes:
    """Convert a fitted model, or its file given as a path or bytes, to a project's model file, and verify the result.

    The model is from ONNX, torch, scikit-learn, LightGBM, XGBoost or CatBoost. An already converted file is returned as
    it is. `rows` are real inputs for the verification, as the data set stores them: an array, or arrays by input id.
    `preprocessing` maps column names, categories and class labels. `outputs` says whether the project's metric takes
    "logits" or "values"; by default the preprocessing or the model decides.

    Raises Invalid if the model is unsupported, does not fit the project, or predicts differently after the conversion.
    """
    loaded = load_model(model)
    if isinstance(loaded, bytes):
        _read_model_within_limits(architecture, loaded)
        return loaded
    real, target = _select_rows(rows, architecture), getattr(preprocessing, "target", None)
    wanted = outputs or (target and ("logits" if target.classes else "values"))
    with _silence_warnings():
        if isinstance(loaded, OnnxFile) or _is_module(loaded):
            predictions, original = _convert_onnx_or_torch(loaded, architecture, preprocessing, real, wanted)
        else:
            with _translate_attribute_errors(loaded):
                predictions, original = _convert_tabular(loaded, architecture, preprocessing, real)
        labels, has_names = getattr(target, "classes", ()), bool(original.columns and original.columns.names)
        pairs = zip(predictions, architecture.output_shapes, strict=True)
        adapted = [adapt(one, shape, wanted, labels, has_names=has_names) for one, shape in pairs]
        content = write_model({name: one.value for name, one in zip(architecture.outputs, adapted, strict=True)})
        verify(*_read_model_within_limits(architecture, content), original, adapted, real)
    return content


def describe_model(model: Any, *, example: Any = None) -> Signature:
    """Return a model's inputs and outputs, for a project that does not exist yet. A torch module needs an example."""
    loaded = load_model(model)
    if isinstance(loaded, bytes):
        raise Invalid(Reason.BAD_HEADER, "a converted model file does not state its inputs: use the original model")
    if isinstance(loaded, OnnxFile):
        from zarathustra.sdk.converters.onnx import describe_onnx

        return Signature(*describe_onnx(loaded.source))
    if _is_module(loaded):
        if example is None:
            raise Invalid(Reason.BAD_SETTING, "a torch module needs an example input")
        return Signature(*_import_torch_converter().describe_module(loaded, example))
    with _silence_warnings(), _translate_attribute_errors(loaded):
        count, names = _list_inputs(loaded, ())
        item = Input("x", (count,), False)
        columns = Columns(declare_input(item), (), names)
        prediction = find_converter(loaded).convert(loaded, columns.frame, columns)
    size = max(prediction.value.size, 2 if prediction.is_classifier else 1)
    return Signature((item,), {"y": (size,)}, prediction.is_classifier)


@contextmanager
def _silence_warnings() -> Iterator[None]:
    """Silence the libraries, which warn about the unusual test rows used for verification."""
    with warnings.catch_warnings(action="ignore"), np.errstate(all="ignore"):
        yield


@contextmanager
def _translate_attribute_errors(model: Any) -> Iterator[None]:
    """Turn an unexpected or missing attribute of a library's model into an Invalid error."""
    try:
        yield
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        why = f"the {type(model).__name__} is not fitted, or has an unsupported setting or library version"
        raise Invalid(Reason.UNKNOWN_OP, f"{why}: {summarize(error)}") from error


def _select_rows(rows: Array | Mapping[str, Array] | None, architecture: OpenArchitecture) -> list[Array]:
    """Return the caller's verification rows as one array for each model input, or an empty list if there are none."""
    if rows is None:
        return []
    selected = []
    for item in architecture.inputs:
        values = np.asarray(rows.get(item.id, ()) if isinstance(rows, Mapping) else rows)
        if values.dtype.kind not in "fiub" or values.ndim < 1 or prod(values.shape[1:]) != prod(item.shape):
            why = f"`rows` must hold numbers in the shape (rows, {', '.join(map(str, item.shape))}) for {item.id!r}"
            raise Invalid(Reason.BAD_SHAPE, why, found=values.shape)
        selected.append(values.reshape(len(values), *item.shape))
    return selected if len(selected[0]) else []


def _is_module(model: Any) -> bool:
    return any(base.__module__ == "torch.nn.modules.module" for base in type(model).__mro__)


def _import_torch_converter() -> Any:
    require_library("onnxscript", source="onnx onnxscript")  # torch's exporter needs it, and onnx
    from zarathustra.sdk.converters.onnx import torch_modules

    return torch_modules


def _convert_onnx_or_torch(
    model: Any, architecture: OpenArchitecture, preprocessing: Preprocessing | None, real: list[Array], wanted: Wanted
) -> tuple[list[Prediction], Original]:
    if isinstance(model, OnnxFile):
        from zarathustra.sdk.converters.onnx import convert_onnx

        found = convert_onnx(model.source, architecture, preprocessing)
    else:
        found = _import_torch_converter().convert_module(model, architecture)
    # A regressor may end in a sigmoid, too.
    kind = Kind.PROBABILITIES if found.is_probabilities and wanted != "values" else Kind.SCORES
    first, *others = found.outputs
    predictions = [Prediction(first, kind, found.classes), *(Prediction(one, Kind.SCORES) for one in others)]
    described = _get_columns(preprocessing)
    columns = _declare_columns(architecture, described, None, real) if described else None
    return predictions, Original([found.run], columns, found.is_exact, found.precision)


def _convert_tabular(
    model: Any, architecture: OpenArchitecture, preprocessing: Preprocessing | None, real: list[Array]
) -> tuple[list[Prediction], Original]:
    converter, described = find_converter(model), _get_columns(preprocessing)
    if len(architecture.inputs) > 1 or len(architecture.outputs) > 1:
        raise Invalid(Reason.BAD_SHAPE, "a project with several inputs or outputs needs an ONNX or torch model")
    count, names = _list_inputs(model, described)
    columns = _declare_columns(architecture, described, names, real)
    if count != len(columns.indices):
        why = f"the model takes {count} columns, but the project has {len(columns.indices)}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. To use only some, fit it on a DataFrame with their names")
    prediction = converter.convert(model, columns.frame, columns)
    if (read := columns.evidence.infer_precision()) is not columns.read:
        columns = _declare_columns(architecture, described, names, real, read)
        prediction = converter.convert(model, columns.frame, columns)

    def predict_original(read: Reading, batches: Sequence[Array]) -> list[Array]:
        return [converter.predict(model, columns.build_table(batches[0].reshape(-1, columns.x.size), read))]

    # Splits on computed features do not reveal the training precision, so try each precision.
    runs = [partial(predict_original, one) for one in ([read] if columns.is_exact else READINGS)]
    return [prediction], Original(runs, columns, columns.is_exact)


def _get_columns(preprocessing: Preprocessing | None) -> Sequence[RawColumn]:
    return preprocessing.columns if isinstance(preprocessing, RawPreprocessing) else ()


def _list_inputs(model: Any, described: Sequence[RawColumn]) -> tuple[int, Sequence[str] | None]:
    """Return a tabular model's number of columns, and their names unless they are the library's defaults."""
    count, names = find_converter(model).list_inputs(model)
    matches = [DEFAULT_NAME.fullmatch(name) for name in names or ()]
    is_default = all(match and int(match[2]) == index for index, match in enumerate(matches))
    return count, None if is_default and not set(names or [""]) <= {one.label for one in described} else names


def _declare_columns(
    architecture: OpenArchitecture,
    described: Sequence[RawColumn],
    names: Sequence[str] | None,
    real: list[Array],
    read: Reading = read_as_float32,
) -> Columns:
    x = declare_input(architecture.inputs[0])
    rows = real[0].reshape(-1, x.size) if real else None
    return Columns(x.reshape((x.size,)), described, names, rows=rows, read=read)


def _read_model_within_limits(architecture: OpenArchitecture, content: bytes) -> tuple[Architecture, Tensors]:
    try:
        return read_model(architecture, content)
    except Invalid as error:
        if error.reason not in (Reason.OVERSIZE, Reason.TOO_EXPENSIVE):
            raise
        found = next((error.details[key] for key in ("length", "work", "count") if key in error.details), None)
        limit = error.details.get("limit")
        numbers = f": {found:,} against {limit:,}" if isinstance(found, int) and isinstance(limit, int) else ""
        raise Invalid(error.reason, f"{error.message}{numbers}. {SMALLER}", **error.details) from error
