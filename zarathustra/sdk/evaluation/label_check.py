"""The label check: scores a converted model on the training rows, and stops one that was probably misread.

The self-check applies the converter's reading of classes and inputs to both models, so it cannot see a wrong reading.
The labels can. Such a model is no better than a constant, or much better if its outputs are read in another way.
"""

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.outputs import MIN_PROBABILITY, compute_probabilities
from zarathustra.converters.tabular.codes import PANDAS_MISSING
from zarathustra.converters.tabular.columns import DECLARE_TABLE, USE_A_PIPELINE
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, is_stopping
from zarathustra.core.formatting.sentences import to_sentence
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.measures import Measure, format_number
from zarathustra.formats.model_file import measure_usage, read_model
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import Preprocessing, RawPreprocessing, list_targets
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import score_rows
from zarathustra.sdk.evaluation.edited_inputs import MAX_ROWS, Probe, describe_suspicion
from zarathustra.sdk.projects.definition import Artefacts

ROWS: Final = (1_024, 50_000)  # a model that is expensive to run is scored on fewer rows
MAX_WORK: Final = 10**11  # a few seconds
QUANTILES: Final = (0, 0.01, 0.03, *np.arange(1, 10) / 10)  # the best constant for MAPE can be among the smallest
MIN_SHARE: Final = 0.05  # of the distance to a perfect score, which another reading must close beyond chance
TRANSFORMED_SHARE: Final = 0.5  # a mere stretch of an underfitted model's values closes less
UNDO: Final = "Fit it inside a TransformedTargetRegressor, which turns its predictions back"
USELESS: Final = (
    "the model is no better than a constant, even on the training rows. If you changed columns before `fit`, "
    f"{USE_A_PIPELINE}. A changed target needs a TransformedTargetRegressor"
)
CERTAIN: Final = 0.9999  # a converted probability of 1 is slightly less
HARD_LABELS: Final = (
    "the model predicts only probabilities of 0 and 1, like class labels, which score much worse under this metric. "
    "Use a model with graded probabilities, such as a tree with a `max_depth`"
)
INVERSES: Final[Mapping[str, Callable[[Array], Array]]] = {
    "log1p": np.expm1,
    "the logarithm": np.exp,
    "the decimal logarithm": lambda x: 10**x,
    "the square root": np.square,
}


@dataclass(frozen=True)
class LabelCheck:
    """The scores of a model, the model to beat and the best constant on the same training rows.

    `findings` say why the model is probably not what its author meant.
    """

    measure: Measure
    rows: int
    score: Micro
    baseline_score: Micro | None
    constant_score: Micro
    findings: tuple[Finding, ...] = ()

    @property
    def problem(self) -> str:
        """The objections as one text without its last full stop, or "" if the model passes."""
        return " ".join(str(finding) for finding in self.findings if is_stopping(finding, ())).removesuffix(".")

    def describe(self) -> str:
        """Return the scores in one line, in the metric's unit."""
        rival = "champion" if self.measure.test_rows is None else "baseline"
        scores = {rival: self.baseline_score, "constant": self.constant_score}
        others = (
            f"{name} {format_number(self.measure.to_value(one))}" for name, one in scores.items() if one is not None
        )
        return f"{self.measure.format_score(self.score)} on {self.rows:,} training rows ({', '.join(others)})"

    def print_scores(self) -> None:
        sys.stderr.write(f"{self.describe()}\n")


@dataclass(frozen=True)
class Reading:
    """A model's outputs as they would be if it had been misread for this `cause`."""

    outputs: Array
    cause: str
    min_share: float = MIN_SHARE


@dataclass(frozen=True)
class LabelledRows:
    """Rows of a project with one output, on which models are scored as operators score them."""

    architecture: OpenArchitecture
    evaluator: Evaluator
    samples: Samples
    targets: Array

    def select(self, rows: slice | Array) -> "LabelledRows":
        samples = {name: values[rows] for name, values in self.samples.items()}
        return LabelledRows(self.architecture, self.evaluator, samples, self.targets[rows])

    def predict(self, model: bytes, changes: Samples | None = None) -> Array:
        (outputs,) = (
            build_graph(*read_model(self.architecture, model)).run({**self.samples, **(changes or {})}).values()
        )
        return outputs

    def score(self, outputs: Array) -> Micro:
        return score_rows(self.evaluator.goals[0], outputs, self.targets, self.evaluator.compute_weights(self.samples))


def prepare_project(artefacts: Artefacts) -> tuple[OpenArchitecture, Evaluator]:
    """Parse an open architecture, and its JSON evaluator with the training rows. Raises Invalid."""
    architecture = artefacts.spec.open_architecture
    rounds = BLOCKS if artefacts.spec.is_competition else MIN_ROUNDS
    return architecture, artefacts.spec.load_evaluator(artefacts.data, rounds)


def check_labels(artefacts: Artefacts, model: bytes, *, looks_for_edits: bool = False) -> LabelCheck | None:
    """Score a converted model on a project's training rows, beside `artefacts.parameters` if that is not empty.

    Returns None unless the project has an open architecture with one output, and rows on which its metric is defined.
    With `looks_for_edits`, signs of an edited column are a problem too. That is for an author who could settle them
    with `fitted_on`, and has not. Raises Invalid if the model is not valid.
    """
    if (rows := _load_rows(artefacts)) is None:
        return None
    work = measure_usage(rows.architecture, model).work
    count = int(np.clip(MAX_WORK // max(work, 1), *ROWS))
    if count < len(rows.targets):
        rows = rows.select(np.sort(np.random.default_rng(0).permutation(len(rows.targets))[:count]))
    outputs, baseline = rows.predict(model), None
    try:
        score = rows.score(outputs)
        goal, weights = rows.evaluator.goals[0], rows.evaluator.compute_weights(rows.samples)
        constants = list_constants(goal, rows.targets, weights, outputs.shape[1])
        constant = max(rows.score(np.broadcast_to(row, outputs.shape)) for row in constants)
    except Invalid:
        return None
    with suppress(Invalid):  # the owner's file must not keep anybody from entering
        baseline = rows.score(rows.predict(artefacts.parameters))
    measure, preprocessing = artefacts.spec.measure, artefacts.spec.preprocessing
    is_useless = score <= constant or not np.ptp(outputs, axis=0).any()
    with np.errstate(all="ignore"):
        readings = list(_list_readings(rows, model, outputs, preprocessing))
    misreading = _find_misreading(rows, measure, readings, score, constant if is_useless else None)
    problems = {Rule.MISREAD_MODEL: misreading} if misreading else {}
    if is_useless and not misreading:
        problems[Rule.NO_BETTER_THAN_CONSTANT] = USELESS
    if looks_for_edits and not misreading and (sign := _suspect_edits(rows, model, preprocessing, work)):
        problems[Rule.SUSPECTED_EDIT] = f"{sign}. {DECLARE_TABLE}"
    if _predicts_hard_labels(rows, outputs):
        problems[Rule.CERTAIN_MODEL] = HARD_LABELS
    findings = tuple(Finding(rule, to_sentence(text), reason=Reason.BAD_SCORE) for rule, text in problems.items())
    return LabelCheck(measure, len(outputs), score, baseline, constant, findings)


def _predicts_hard_labels(rows: LabelledRows, outputs: Array) -> bool:
    """Return whether the metric scores probabilities, but the model has one certain output for each class."""
    goal = rows.evaluator.goals[0]
    metric = goal.definition
    if not metric.is_classification or metric.uses_top_class or metric.top_k or goal.target_count > 1:
        return False
    distinct = np.unique(outputs, axis=0)
    is_certain = compute_probabilities(distinct, are_logits=True).max(axis=1).min() > CERTAIN
    return len(distinct) <= max(outputs.shape[1], 2) and bool(is_certain or np.isin(distinct, (0, 1)).all())


def _suspect_edits(rows: LabelledRows, model: bytes, table: Preprocessing | None, work: int) -> str:
    name, (shape,) = rows.architecture.inputs[0].id, rows.architecture.output_shapes
    if not isinstance(table, RawPreprocessing) or rows.samples[name].shape[1:] != (len(table.columns),):
        return ""
    goal, graph = rows.evaluator.goals[0], build_graph(*read_model(rows.architecture, model))
    has_classes = not goal.definition.is_regression
    is_correlation = not has_classes and goal.definition.loss is None  # predictions may then have any scale
    if (has_classes and goal.target_count > 1) or is_correlation or work * len(rows.targets) > MAX_WORK:
        return ""
    rows = rows.select(np.random.default_rng(0).permutation(len(rows.targets))[:MAX_ROWS])
    targets = _list_classes(rows.targets)[:, None] == np.arange(max(shape[-1], 2)) if has_classes else rows.targets

    def run(x: Array) -> Array:
        (outputs,) = graph.run({**rows.samples, name: x}).values()
        return outputs

    with np.errstate(all="ignore"):
        return describe_suspicion(Probe(run, rows.samples[name], targets, has_classes), table.columns, work=work)


def _load_rows(artefacts: Artefacts) -> LabelledRows | None:
    if not artefacts.data or not artefacts.spec.has_open_architecture or artefacts.spec.has_python_evaluator:
        return None
    with suppress(Invalid):
        architecture, evaluator = prepare_project(artefacts)
        is_simple = len(evaluator.goals) == 1 and not evaluator.goals[0].definition.is_language_model
        if is_simple and evaluator.data is not None and not evaluator.generators:
            samples = dict(evaluator.data.tensors)
            return LabelledRows(architecture, evaluator, samples, evaluator.compute_targets(samples)[0])
    return None


def _find_misreading(
    rows: LabelledRows, measure: Measure, readings: Sequence[Reading], score: Micro, constant: Micro | None
) -> str:
    """Name a better reading of the outputs, if any. `constant` is the constant's score if the model is no better."""
    distance, chance = (measure.best or 0) - score, 2 / len(rows.targets) ** 0.5
    if constant is None:
        needed = [score + (one.min_share + chance) * distance for one in readings]
    else:  # any reading that clearly beats the constant explains the failure
        needed = [constant + chance * ((measure.best or 0) - constant) / 2] * len(readings)
    scored = [(rows.score(one.outputs), one.cause) for one in readings]
    if better := [pair for pair, least in zip(scored, needed, strict=True) if pair[0] > least]:
        found, cause = max(better, key=lambda pair: pair[0])
        return f"the model would reach {measure.format_score(found)} if {cause}"
    return ""


def list_constants(goal: Goal, targets: Array, weights: Array | None, outputs: int) -> list[Array]:
    """Return rows of outputs, of which one is the best constant prediction or nearly so for each metric."""
    if goal.definition.is_regression:
        means = [np.average(one, axis=0, weights=weights) for one in (targets, np.log1p(targets.clip(0)))]
        found = [means[0], np.expm1(means[1]), *np.quantile(targets, QUANTILES, axis=0)]
    elif layout := goal.positions:
        counts = np.bincount(targets[targets != goal.ignored].astype(np.int64), minlength=layout.classes)
        logits = np.log(counts.clip(MIN_PROBABILITY))
        repeat = np.repeat if layout.is_class_axis_first else np.tile
        found = [np.diff(logits) if layout.logits == 1 else repeat(logits, targets.shape[1])]
    elif outputs == 1 or goal.target_count > 1:  # one logit for each target
        positive, known = (np.average(cells, 0, weights) for cells in (targets == 1, targets != goal.ignored))
        share = (positive / known.clip(MIN_PROBABILITY)).clip(MIN_PROBABILITY, 1 - MIN_PROBABILITY)
        found = [np.log(share / (1 - share)), np.ones(1), -np.ones(1)]
    else:
        counts = np.bincount(_list_classes(targets), weights, outputs)
        found = [np.log(counts.clip(MIN_PROBABILITY)), *(np.eye(2) if outputs == 2 else ())]
    return [np.broadcast_to(row, outputs) for row in found]


def are_probabilities(goal: Goal, outputs: Array) -> bool:
    """Return whether outputs that the metric reads as logits look like probabilities."""
    return goal.definition.is_classification and bool(outputs.min() >= 0 and outputs.max() <= 1)


def _list_classes(targets: Array) -> Array:
    return np.asarray(targets[:, 0] if targets.shape[1] == 1 else targets.argmax(axis=1), np.int64)


def _list_readings(
    rows: LabelledRows, model: bytes, outputs: Array, preprocessing: Preprocessing | None
) -> Iterator[Reading]:
    goal = rows.evaluator.goals[0]
    if goal.definition.is_regression:
        yield from _read_as_transformed(outputs, rows.targets)
    elif are_probabilities(goal, outputs):
        is_implied = ~outputs.any(axis=0) & (outputs.shape[1] == 2)  # a single output became the logits 0 and x
        clipped = np.where(is_implied, 1 - outputs[:, ::-1], outputs).clip(MIN_PROBABILITY, 1 - MIN_PROBABILITY)
        logits = np.log(clipped / (1 - clipped) if outputs.shape[1] == goal.target_count else clipped)
        fix = "Return logits, or end the model in a sigmoid or softmax"
        yield Reading(logits, f"its outputs were probabilities, but they are taken for logits. {fix}")
    if goal.target_count > 1:
        yield from _read_in_another_order(outputs, rows.targets, preprocessing)
    elif goal.definition.is_classification:
        yield from _read_as_other_classes(outputs, rows.targets, preprocessing)
    if isinstance(preprocessing, RawPreprocessing):
        yield from _read_with_missing_codes(rows, model, preprocessing)


def _read_as_transformed(outputs: Array, targets: Array) -> Iterator[Reading]:
    for name, inverse in INVERSES.items():
        values = inverse(outputs).clip(-1e30, 1e30)
        yield Reading(values, f"its outputs were {name} of the target. {UNDO}", TRANSFORMED_SHARE)
    values = outputs * targets.std(axis=0) + targets.mean(axis=0)
    yield Reading(values, f"its outputs were the standardized target. {UNDO}", min_share=1)


def _read_as_other_classes(outputs: Array, targets: Array, preprocessing: Preprocessing | None) -> Iterator[Reading]:
    probabilities, classes = compute_probabilities(outputs, are_logits=True), _list_classes(targets)
    count = probabilities.shape[1]
    names = getattr(getattr(preprocessing, "target", None), "classes", ())
    names = [repr(name) for name in (names if len(names) == count else range(count))]
    fix = f"Fit it on the class names, or on their codes (`.cat.codes`), which follow the order {', '.join(names[:12])}"
    if count == 2:
        swapped = outputs[:, ::-1] if outputs.shape[1] == 2 else -outputs
        yield Reading(swapped, f"the classes {names[0]} and {names[1]} were swapped. {fix}")
        return
    confusion = np.zeros((count, count))
    np.add.at(confusion, classes, probabilities)
    order = _assign(confusion / np.sqrt(np.outer(confusion.sum(axis=1), confusion.sum(axis=0)).clip(1e-9)))
    if moved := [f"{names[column]} meant {names[code]}" for code, column in enumerate(order) if column != code]:
        rest = " and so on" if len(moved) > 4 else ""
        yield Reading(outputs[:, order], f"its {', '.join(moved[:4])}{rest}. {fix}")


def _read_in_another_order(outputs: Array, targets: Array, preprocessing: Preprocessing | None) -> Iterator[Reading]:
    order = _assign(np.nan_to_num(np.corrcoef(targets.T, outputs.T)[: targets.shape[1], targets.shape[1] :]))
    names = (
        f", {', '.join(map(repr, list_targets(preprocessing)))}" if isinstance(preprocessing, RawPreprocessing) else ""
    )
    yield Reading(outputs[:, order], f"its outputs were in another order. Fit it on the targets in their order{names}")


def _assign(fit: Array) -> list[int]:
    """Return a different column for each row of a square matrix, taking the largest remaining entry first."""
    order: dict[int, int] = {}
    taken: set[int] = set()
    for row, column in zip(*np.unravel_index(np.argsort(-fit, axis=None, kind="stable"), fit.shape), strict=True):
        if row not in order and column not in taken:
            order[int(row)] = int(column)
            taken.add(int(column))
    return [order[row] for row in range(len(fit))]


def _read_with_missing_codes(rows: LabelledRows, model: bytes, table: RawPreprocessing) -> Iterator[Reading]:
    name = rows.architecture.inputs[0].id
    x, is_category = rows.samples[name], [bool(column.categories) for column in table.columns]
    if x.shape[1:] == (len(is_category),) and (is_gap := np.isnan(x) & is_category).any():
        cause = f"a missing category were -1, but it gets NaN. Fit it on the categories themselves, or {USE_A_PIPELINE}"
        yield Reading(rows.predict(model, {name: np.where(is_gap, np.float32(PANDAS_MISSING), x)}), cause)
