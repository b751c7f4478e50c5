"""Divides the test rows, scores the owner's module on the hidden ones, and encodes the competition's files."""

from dataclasses import replace
from typing import Any, Final

from zarathustra.authoring.competitions.drafts import set_gain_rule
from zarathustra.authoring.module_competitions import metric_keys, scoring
from zarathustra.authoring.module_competitions.budget import Fit, fit_to_budget
from zarathustra.authoring.module_competitions.counted_labels import (
    Counting,
    build_muting_mask,
    choose_labels,
    parse_draft,
    read_labels,
)
from zarathustra.authoring.module_competitions.division import divide_rows
from zarathustra.authoring.module_competitions.job import Job
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.authoring.module_competitions.rows import Rows
from zarathustra.authoring.module_competitions.targets import describe_classes
from zarathustra.converters.modules import ConvertedModule
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.datasets.arrays import Arrays, count_rows, select_rows
from zarathustra.datasets.data_file import DataFile
from zarathustra.drafting.baselines.validation import OWN, PseudoValues, Validation
from zarathustra.drafting.parts import LeaderboardRows, Parts, find_scoring_problem
from zarathustra.files.arrays import EVALUATOR_9_DATA, encode_arrays
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document

MORE_LABELS: Final = "add test rows with other labels, or choose another metric"


def score_baseline(job: Job, rows: Rows, converted: ConvertedModule, metadata: bytes) -> Parts:
    """Return the competition's files. Raises Invalid unless torch and the operators' engine agree on the score."""
    pipeline, options, evaluator = job.pipeline, job.options, job.build_evaluator(rows)
    division = divide_rows(pipeline, rows, evaluator, options, ordered=job.module_options.ordered, outputs=job.width)
    about_loss = _check_loss(job, rows)
    fit = fit_to_budget(converted.architecture, evaluator, division, options)
    fit, counting = _settle_labels(job, fit)
    training, test_set = _encode(pipeline, fit.public), _encode(pipeline, fit.hidden)

    options.progress("scoring it in torch")
    outputs = None if "positions" in evaluator else scoring.run_in_torch(pipeline, fit.hidden)
    evaluator = _complete_evaluator(job, fit, outputs)
    spec = ProjectSpec(architecture=fit.architecture, evaluator=encode_document(evaluator), preprocessing=b"")
    in_torch, doubts = scoring.score_in_torch(pipeline, spec, test_set.content, fit.hidden, outputs)
    options.progress("scoring it as operators will")
    scores = scoring.score_as_operators(spec, converted, test_set.content, in_torch)

    labels = fit.hidden[pipeline.targets[0]]
    muting_gain, about_muting = _measure_muting(job, spec, fit.hidden, outputs)
    notes = _describe_labels(job, spec, labels) | _count_parts(rows, fit) | _describe_score(job, spec, scores, in_torch)
    return Parts(
        architecture=fit.architecture,
        baseline=converted.weights,
        base=converted.base,
        evaluator=evaluator,
        metadata=metadata,
        preprocessing=None,
        training=training,
        test_set=test_set,
        validation=Validation(test_set.rows, {OWN: scores}, OWN, is_on_test_set=True),
        notes={**fit.notes, **notes, **counting.notes, **about_muting, **rows.notes, **division.notes},
        findings=[*division.findings, *about_loss, *doubts, *counting.findings],
        muting_gain=muting_gain,
        leaderboard=_to_leaderboard(pipeline, division.leaderboard),
    )


def _settle_labels(job: Job, fit: Fit) -> tuple[Fit, Counting]:
    """Fix which classes or tags count. Raises Invalid if the hidden rows do not define the metric."""
    pipeline = job.pipeline
    if pipeline.loss is not None:
        return fit, Counting(fit.evaluator)
    if problem := find_scoring_problem(parse_draft(fit.evaluator), pipeline.to_stored(fit.hidden), outputs=job.width):
        raise Invalid(Reason.BAD_DATA, f"on the hidden rows, {problem}: {MORE_LABELS}")
    names, labels = job.module_options.classes or (), read_labels(pipeline, fit.hidden)
    keeps_rare = job.options.is_class or job.module_options.labels is not None
    counting = choose_labels(fit.evaluator, *labels, width=job.width, names=names, keeps_rare=keeps_rare)
    return replace(fit, evaluator=counting.evaluator), counting


def _measure_muting(job: Job, spec: ProjectSpec, hidden: Arrays, outputs: Array | None) -> tuple[Micro, dict[str, str]]:
    """Return what never predicting absent or rare classes gains, which the margin must cover, and a note on it."""
    (goal,) = spec.evaluator.goals
    if job.options.is_class or not goal.definition.counts_absent_classes:
        return Micro(0), {}
    mask = build_muting_mask(goal, *read_labels(job.pipeline, hidden), job.width)
    if mask is None or not (gain := scoring.measure_muting_gain(job.pipeline, goal, hidden, outputs, mask)):
        return Micro(0), {}
    shown = f"{spec.measure.format_gain(gain)} in {spec.measure.name}"
    return gain, {"muting": f"never predicting absent or rare classes gains {shown}, which is added to the margin"}


def _check_loss(job: Job, rows: Rows) -> list[Finding]:
    if job.pipeline.loss is None:
        return []
    # The check swaps the predictions of neighbouring rows, which resemble each other in the owner's order.
    shuffled = select_rows(rows.test, rows.chosen.positions)
    return scoring.check_loss(job.pipeline, shuffled, is_higher_better=bool(job.module_options.higher_is_better))


def _complete_evaluator(job: Job, fit: Fit, outputs: Array | None) -> dict[str, Any]:
    """Return the evaluator with its scale, its numbers of rows and its rule for the gain."""
    evaluator, hidden_rows = dict(fit.evaluator), count_rows(fit.hidden)
    if outputs is not None:
        evaluator |= scoring.choose_scale(evaluator, outputs, fit.hidden, job.module_options)
    evaluator["data"] = evaluator["data"] | {"rows": count_rows(fit.public)}
    evaluator["holdout"] = evaluator["holdout"] | {"rows": hidden_rows}
    return set_gain_rule(evaluator, hidden_rows, job.options)


def _describe_labels(job: Job, spec: ProjectSpec, labels: Array) -> dict[str, str]:
    (goal,) = spec.evaluator.goals
    notes = describe_classes(goal, labels, job.module_options.classes or (), job.width)
    return notes | {"metric": metric_keys.explain_metric(goal, labels[0].size)}


def _count_parts(rows: Rows, fit: Fit) -> dict[str, str]:
    training = f"{count_rows(fit.public) - rows.validation_rows:,} for training"
    hosted = " besides those to host" if rows.hosted else ""
    return {"rows": f"{training}{hosted}, {rows.validation_rows:,} for validation, {count_rows(fit.hidden):,} hidden"}


def _describe_score(job: Job, spec: ProjectSpec, scores: PseudoValues, in_torch: Micro) -> dict[str, str]:
    on_operators = spec.measure.format_score(mean_score(scores))
    notes = {"score": f"{on_operators} on operators, and {spec.measure.format_value(in_torch)} in torch"}
    if job.pipeline.loss is not None:
        notes["direction"] = "higher is better" if job.module_options.higher_is_better else "lower is better"
        notes["export"] = "needs your class, because the graph ends in your loss. With a `metric`, it includes ONNX"
    return notes


def _to_leaderboard(pipeline: Pipeline, rows: Arrays | None) -> LeaderboardRows | None:
    if rows is None:
        return None
    stored = pipeline.to_stored(rows)
    return LeaderboardRows(stored, stored[pipeline.targets[0]])


def _encode(pipeline: Pipeline, rows: Arrays) -> DataFile:
    return DataFile(encode_arrays(pipeline.to_stored(rows), EVALUATOR_9_DATA), count_rows(rows))
