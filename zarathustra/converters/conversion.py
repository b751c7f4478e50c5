"""`import_model`: converts a model, adapts its output to the project, and checks the result against the original."""

import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from math import prod
from typing import TYPE_CHECKING, Any, Final

import numpy as np

from zarathustra.converters.graph.builder import Array, declare_input, require, write_model
from zarathustra.converters.graph.precision import READINGS, Reading, read_as_float32, read_as_float64
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.libraries import find_converter
from zarathustra.converters.libraries.sklearn_code import ColumnMismatch
from zarathustra.converters.loading import OnnxFile, list_members, load_model, summarize
from zarathustra.converters.neural import convert_network, import_torch_converter, is_module, is_tabnet_estimator
from zarathustra.converters.outputs import Adapted, Kind, Prediction, Wanted, adapt, average
from zarathustra.converters.tabular.columns import DECLARE_TABLE, Columns
from zarathustra.converters.tabular.names import are_default_names
from zarathustra.converters.verification import Original, verify
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, decide_and_warn
from zarathustra.core.formatting.sentences import to_sentence
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.model_file import read_model
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.ops.costs import Shape
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.preprocessing import Preprocessing, RawColumn, RawPreprocessing, SentencePreprocessing
from zarathustra.telemetry.activity import show_activity

if TYPE_CHECKING:
    from zarathustra.converters.edits.fitted_table import FittedTable

CHOICE_ROWS: Final = 2048
FEWER_TREES: Final = "Use fewer or shallower trees (n_estimators, max_depth, num_leaves)"
SMALLER: Final = "Use a smaller model, such as one with fewer or narrower layers"


@dataclass(frozen=True)
class Signature:
    """A model's inputs, and the shape of one sample of each output. A classifier has a logit for each class."""

    inputs: tuple[Input, ...]
    outputs: Mapping[str, Shape]
    is_classifier: bool


@dataclass(frozen=True)
class _Project:
    """What a conversion needs to know of the project. `rows` has the real rows of each input, if there are any.

    `readings` has the precision that was last inferred for each class of model. The next fold probably shares it.
    """

    architecture: OpenArchitecture
    preprocessing: Preprocessing | None
    rows: list[Array]
    targets: Array | None
    wanted: Wanted
    fitted_on: "FittedTable | None"
    report: Callable[[Finding], None]
    needs_fitted_on: bool
    readings: dict[type, Reading] = field(default_factory=dict)


def _refuse_or_warn(finding: Finding) -> None:
    decide_and_warn([finding], (), partial(warnings.warn, stacklevel=4))


def import_model(  # noqa: PLR0913  (what is known of the project, and how strict to be)
    model: Any,
    architecture: OpenArchitecture,
    *,
    rows: Array | Mapping[str, Array] | None = None,
    preprocessing: Preprocessing | None = None,
    outputs: Wanted = None,
    targets: Array | None = None,
    fitted_on: Any = None,
    report: Callable[[Finding], None] = _refuse_or_warn,
    needs_fitted_on: bool = False,
) -> bytes:
    """Convert a fitted model, or its file given as a path or bytes, to a project's model file, and verify the result.

    The model is from ONNX, torch, scikit-learn, LightGBM, XGBoost or CatBoost. A list of models, or of (model, weight)
    pairs, becomes their average. An already converted file is returned as it is.

    `rows` are real inputs for the verification, as the data set stores them: an array, or arrays by input id. Their
    `targets` decide whether labels such as 0, 1 and 10 are class names or codes. `preprocessing` maps column names,
    categories and class labels. `outputs` says whether the project's metric takes "logits" or "values"; by default the
    preprocessing or the model decides. For sentences, a model that takes an attention mask gets one. For photos, the
    model gets its usual scaling of the pixels, or one that fits the `targets` clearly better.

    With `outputs="raw"`, a network keeps its final sigmoid or softmax, and a classifier returns its probabilities.
    "inferred" is like the default, but warns if probabilities become logits.

    `fitted_on` is the table that was passed to `fit`, and needs all of the project's `rows`. If its columns were
    edited, or the model's own code loses over 1 % of the test rows to new texts, `report` gets a finding, and by
    default refuses the model. Without the table, signs of an edit give a warning, or with `needs_fitted_on` a finding.

    Raises Invalid if the model is unsupported, does not fit the project, or predicts differently after the conversion.
    If it has to guess how the model saw the data, `report` gets a finding too, and by default warns.
    """
    members, weights = list_members(model)
    loaded = list(map(load_model, members))
    is_converted = any(isinstance(one, bytes) for one in loaded)
    is_table = bool(_get_columns(preprocessing)) and rows is not None
    table = _load_fitted_table(fitted_on, is_table and not is_converted)
    if is_converted:
        require(len(loaded) == 1, "a file that is already converted cannot be averaged: pass the original model")
        _read_model_within_limits(architecture, loaded[0])
        return bytes(loaded[0])
    target = getattr(preprocessing, "target", None)
    inferred: Wanted = target and ("logits" if target.classes else "values")
    wanted = (inferred or outputs) if outputs in (None, "inferred") else outputs
    real, notes = _select_rows(rows, architecture), list[str]()
    project = _Project(architecture, preprocessing, real, targets, wanted, table, report, needs_fitted_on and is_table)
    converted: list[tuple[list[Adapted], bytes]] = []
    with _silence_warnings(), show_activity(lambda: f"converting and checking: {len(converted)} of {len(loaded)} done"):
        for member in loaded:
            converted.append(_convert_and_verify(member, project, notes))
    for note in dict.fromkeys(notes):
        report(Finding(Rule.CONVERSION_NOTE, note))
    adapted, content = converted[0]
    if len(converted) > 1:
        adapted = [_average(parts, weights, wanted) for parts in zip(*(one for one, _ in converted), strict=True)]
    if len(converted) > 1 or any(one.threshold is not None for one in adapted):
        content = write_model(dict(zip(architecture.outputs, map(Adapted.apply_threshold, adapted), strict=True)))
        _read_model_within_limits(architecture, content)
    return content


def _load_fitted_table(source: Any, is_comparable: bool) -> "FittedTable | None":
    if source is None:
        return None
    if not is_comparable:
        raise Invalid(
            Reason.BAD_SETTING, "`fitted_on` is for a model of a table that is not converted yet: leave it out"
        )
    from zarathustra.converters.edits.fitted_table import FittedTable  # pyarrow is slow to import

    with _silence_warnings():
        return FittedTable(source)


def _convert_and_verify(model: Any, project: _Project, notes: list[str]) -> tuple[list[Adapted], bytes]:
    """Return one model's outputs and its file, both without a tuned threshold. Add any warnings to `notes`."""
    architecture, real = project.architecture, project.rows
    if isinstance(model, OnnxFile) or is_module(model) or is_tabnet_estimator(model):
        predictions, original = _convert_onnx_or_torch(model, project, notes)
    elif isinstance(project.preprocessing, SentencePreprocessing):
        why = f"a model gets token ids here, so it must be a torch module or ONNX, and not a {type(model).__name__}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. For a bag of words, use nn.Embedding and sum over the tokens")
    else:
        with _translate_attribute_errors(model):
            predictions, original = _convert_tabular(model, project)
    if edits := _describe_edits(project, original.columns, is_onnx=isinstance(model, OnnxFile)):
        project.report(Finding(Rule.EDITED_TABLE, to_sentence(edits)))
    labels = getattr(getattr(project.preprocessing, "target", None), "classes", ())
    has_names, choose = bool(original.columns and original.columns.names), partial(_choose_classes, project, notes)
    pairs = zip(predictions, architecture.output_shapes, strict=True)
    adapted = [adapt(one, shape, project.wanted, labels, has_names=has_names, choose=choose) for one, shape in pairs]
    content = write_model({name: one.value for name, one in zip(architecture.outputs, adapted, strict=True)})
    verify(*_read_model_within_limits(architecture, content), original, adapted, real)
    notes += _review_columns(project, original.columns) if original.columns else ()
    if project.wanted == "raw" and adapted[0].has_classes:
        adapted = [one.restore_probabilities() for one in adapted]
        content = write_model({name: one.value for name, one in zip(architecture.outputs, adapted, strict=True)})
        _read_model_within_limits(architecture, content)
    elif project.wanted == "inferred" and predictions[0].is_classifier:
        notes.append(
            "this project's evaluator gets logits, so the model's final sigmoid or softmax is undone. Read "
            "evaluator.py, and check the score with `submission dry-run` (`project.dry_run(…)` in Python) before you "
            "submit"
        )
    return adapted, content


def _describe_edits(project: _Project, columns: Columns | None, *, is_onnx: bool = False) -> str:
    """Return how the table that the model was fitted on differs from the project's, or ""."""
    if project.fitted_on is None or columns is None:
        return ""
    return project.fitted_on.describe_edits(columns, by_name=is_onnx or bool(columns.names)) or ""


def _review_columns(project: _Project, columns: Columns) -> list[str]:
    """Report the findings about a converted model of a table, and return its warnings."""
    for loss in columns.losses:
        project.report(Finding(Rule.NEW_TEXTS, to_sentence(loss)))
    if project.fitted_on is not None:
        for line in columns.needs_categoricals if project.fitted_on.has_strings else ():
            project.report(Finding(Rule.EDITED_TABLE, to_sentence(line)))
    elif signs := ". Also, ".join([*columns.list_doubts(), *columns.needs_categoricals]):
        if not project.needs_fitted_on:
            return [*columns.warnings, f"{signs}. {DECLARE_TABLE}"]
        project.report(Finding(Rule.SUSPECTED_EDIT, to_sentence(signs), to_sentence(DECLARE_TABLE)))
    return list(columns.warnings)


def _average(members: Sequence[Adapted], weights: Array, wanted: Wanted) -> Adapted:
    kinds = {member.has_classes or wanted == "logits" for member in members}
    require(len(kinds) == 1, "classifiers and regressors cannot be averaged together")
    return average(members, weights, are_logits=kinds.pop())


def _choose_classes(project: _Project, notes: list[str], prediction: Prediction, matches: Sequence[Array]) -> Array:
    """Return the reading of a model's numeric labels, as class names or as codes, that fits the targets best."""
    if project.targets is None or not project.rows or project.targets.size != len(project.rows[0]):
        notes.append("the model's labels could be the names or the codes of the classes. Fit it on the names as text")
        return matches[0]
    step, inputs = 1 + len(project.targets) // CHOICE_ROWS, zip(project.architecture.inputs, project.rows, strict=True)
    runner = Runner({item.id: x[::step].astype(np.int64 if item.is_integer else np.float32) for item, x in inputs})
    probabilities, labels = runner.run(prediction.to_probabilities()), project.targets[::step].reshape(-1, 1)
    return max(matches, key=lambda codes: np.nansum(probabilities[labels == codes]))


def describe_model(model: Any, *, example: Any = None) -> Signature:
    """Return a model's inputs and outputs, for a project that does not exist yet. A torch module needs an example."""
    loaded = load_model(list_members(model)[0][0])
    if isinstance(loaded, bytes):
        raise Invalid(Reason.BAD_HEADER, "a converted model file does not state its inputs: use the original model")
    if isinstance(loaded, OnnxFile):
        from zarathustra.converters.onnx import describe_onnx

        return Signature(*describe_onnx(loaded.source))
    if is_module(loaded):
        if example is None:
            raise Invalid(Reason.BAD_SETTING, "a torch module needs an example input")
        return Signature(*import_torch_converter().describe_module(loaded, example))
    with _silence_warnings(), _translate_attribute_errors(loaded):
        count, names = _list_inputs(loaded, ())
        require(count, f"the {type(loaded).__name__} is not fitted, or does not record how many columns it takes")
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


def _convert_onnx_or_torch(model: Any, project: _Project, notes: list[str]) -> tuple[list[Prediction], Original]:
    architecture, preprocessing, real = project.architecture, project.preprocessing, project.rows
    has_classes = project.wanted == "logits"
    found = convert_network(model, architecture, preprocessing, real, project.targets, notes, is_classifier=has_classes)
    # A regressor may end in a sigmoid, too.
    kind = Kind.PROBABILITIES if found.is_probabilities and project.wanted != "values" else Kind.SCORES
    first, *others = found.outputs
    classes = found.classes
    if project.wanted == "raw" and not (classes and found.is_probabilities):
        kind, classes = Kind.SCORES, ()
    predictions = [Prediction(first, kind, classes), *(Prediction(one, Kind.SCORES) for one in others)]
    described = _get_columns(preprocessing)
    columns = _declare_columns(architecture, described, real, None) if described else None
    return predictions, Original([found.run], columns, found.is_exact, found.precision)


def _convert_tabular(model: Any, project: _Project) -> tuple[list[Prediction], Original]:
    converter, architecture, described = (
        find_converter(model),
        project.architecture,
        _get_columns(project.preprocessing),
    )
    if len(architecture.inputs) > 1 or len(architecture.outputs) > 1:
        raise Invalid(Reason.BAD_SHAPE, "a project with several inputs or outputs needs an ONNX or torch model")
    guess = project.readings.get(type(model), read_as_float32)
    declare = partial(_declare_columns, architecture, described, project.rows, read=guess)
    prediction, columns = _convert_on_fitted_columns(model, described, declare)
    read = columns.evidence.infer_precision(read_as_float32 if columns.is_traced else read_as_float64)
    project.readings[type(model)] = read
    try:
        codes = columns.infer_codes()
    except Invalid:
        if edits := _describe_edits(project, columns):  # the table shows the unknown encoding
            raise Invalid(Reason.BAD_DATA, edits) from None
        raise
    if codes or read is not columns.read:
        columns = declare(columns.names, read=read, codes=codes)
        prediction = converter.convert(model, columns.frame, columns)

    def predict_original(read: Reading, batches: Sequence[Array]) -> list[Array]:
        return [converter.predict(model, columns.build_table(batches[0].reshape(-1, columns.x.size), read))]

    # Splits on computed features do not reveal the training precision, so try each precision.
    is_exact = columns.is_exact and (read is read_as_float32 or not columns.is_traced)
    runs = [partial(predict_original, one) for one in ([read] if is_exact else READINGS)]
    return [prediction], Original(runs, columns, is_exact)


def _convert_on_fitted_columns(
    model: Any, described: Sequence[RawColumn], declare: Callable[[Sequence[str] | None], Columns]
) -> tuple[Prediction, Columns]:
    """Convert a tabular model on the columns that it was fitted on.

    A custom transformer may not have recorded them. It gets all of the project's columns, and if it passes some on to a
    step that was not fitted on them, it is converted again without those.
    """
    converter, (count, names) = find_converter(model), _list_inputs(model, described)
    labels = [column.label for column in described if column.part != "second"]
    columns = declare(names if count else labels or None)
    if count and count != len(columns.indices):
        why = f"the model takes {count} columns, but the project has {len(columns.indices)}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. To use only some, fit it on a pandas DataFrame with their names")
    try:
        return converter.convert(model, columns.frame, columns), columns
    except ColumnMismatch as mismatch:
        if count:
            raise
        kept = [name for name in mismatch.wanted if name in labels]
        columns = declare([*kept, *(name for name in labels if name not in (*mismatch.found, *kept))])
    return converter.convert(model, columns.frame, columns), columns


def _get_columns(preprocessing: Preprocessing | None) -> Sequence[RawColumn]:
    return preprocessing.columns if isinstance(preprocessing, RawPreprocessing) else ()


def _list_inputs(model: Any, described: Sequence[RawColumn]) -> tuple[int, Sequence[str] | None]:
    """Return a tabular model's number of columns, and their names unless they are the library's defaults."""
    count, names = find_converter(model).list_inputs(model)
    is_default = are_default_names(names or ()) and not set(names or [""]) <= {one.label for one in described}
    return count, None if is_default else names


def _declare_columns(
    architecture: OpenArchitecture,
    described: Sequence[RawColumn],
    real: list[Array],
    names: Sequence[str] | None,
    **options: Any,
) -> Columns:
    x = declare_input(architecture.inputs[0])
    rows = real[0].reshape(-1, x.size) if real else None
    return Columns(x.reshape((x.size,)), described, names, rows=rows, **options)


def _read_model_within_limits(architecture: OpenArchitecture, content: bytes) -> tuple[Architecture, Tensors]:
    try:
        return read_model(architecture, content)
    except Invalid as error:
        if error.reason not in (Reason.OVERSIZE, Reason.TOO_EXPENSIVE):
            raise
        found = next((error.details[key] for key in ("length", "work", "count") if key in error.details), None)
        limit = error.details.get("limit")
        numbers = f": {found:,} against {limit:,}" if isinstance(found, int) and isinstance(limit, int) else ""
        header = content[: 8 + int.from_bytes(content[:8], "little")]  # it has the graph, as JSON within JSON
        advice = FEWER_TREES if b'"Trees\\"' in header else SMALLER
        raise Invalid(error.reason, f"{error.message}{numbers}. {advice}", **error.details) from error
