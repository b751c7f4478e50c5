"""Divides the test rows, scores the owner's module on the hidden ones, and encodes the competition's files."""

from typing import Any

from zarathustra.converters.modules import ConvertedModule
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import Micro
from zarathustra.datasets.arrays import Arrays, count_rows
from zarathustra.datasets.data_file import DataFile
from zarathustra.drafting.baselines.validation import OWN, PseudoValues, Validation
from zarathustra.drafting.parts import LeaderboardRows, Parts
from zarathustra.files.arrays import EVALUATOR_9_DATA, encode_arrays
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.formats.versions import EVALUATOR_9
from zarathustra.sdk.competitions.creating.drafts import set_gain_rule
from zarathustra.sdk.continuous.goals import CHOOSE_DIRECTION
from zarathustra.sdk.module_competitions import metric_keys, scoring
from zarathustra.sdk.module_competitions.budget import Fit, fit_to_budget
from zarathustra.sdk.module_competitions.division import divide_rows
from zarathustra.sdk.module_competitions.job import Job
from zarathustra.sdk.module_competitions.pipeline import Pipeline
from zarathustra.sdk.module_competitions.rows import Rows
from zarathustra.sdk.module_competitions.targets import describe_classes


def score_baseline(job: Job, rows: Rows, converted: ConvertedModule, metadata: bytes) -> Parts:
    """Return the competition's files. Raises Invalid unless torch and the operators' engine agree on the score."""
    pipeline, options, evaluator = job.pipeline, job.options, job.build_evaluator(rows)
    division = divide_rows(pipeline, rows, evaluator, options, ordered=job.module_options.ordered, outputs=job.width)
    if division.has_rare_tags:
        evaluator["format"] = EVALUATOR_9
    about_loss = _check_loss(job, division.hidden)
    fit = fit_to_budget(converted.architecture, evaluator, division, options)
    training, test_set = _encode(pipeline, fit.public), _encode(pipeline, fit.hidden)

    options.progress("scoring it in torch")
    outputs = None if "positions" in evaluator else scoring.run_in_torch(pipeline, fit.hidden)
    evaluator = _complete_evaluator(job, fit, outputs)
    spec = ProjectSpec(architecture=fit.architecture, evaluator=encode_document(evaluator), preprocessing=b"")
    in_torch, doubts = scoring.score_in_torch(pipeline, spec, test_set.content, fit.hidden, outputs)
    options.progress("scoring it as operators will")
    scores = scoring.score_as_operators(spec, converted, test_set.content, in_torch)

    labels = fit.hidden[pipeline.targets[0]]
    rare_classes = metric_keys.check_rare_classes(spec.evaluator.goals[0], labels, job.module_options.classes or ())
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
        notes={**fit.notes, **notes, **rows.notes, **division.notes},
        warnings=[*division.warnings, *about_loss, *doubts, *rare_classes],
        leaderboard=_to_leaderboard(pipeline, division.leaderboard),
    )


def _check_loss(job: Job, hidden: Arrays) -> list[str]:
    if job.pipeline.loss is None:
        return []
    warnings = scoring.check_loss(job.pipeline, hidden, is_higher_better=bool(job.module_options.higher_is_better))
    if warnings and job.module_options.higher_is_better is None:  # the probe could not confirm the default
        warnings.append(f"You stated no direction, so the lowest value wins: {CHOOSE_DIRECTION}.")
    return warnings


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
