"""Encodes, validates and describes the rows whose labels entrants do not get."""

from collections.abc import Mapping
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import format_count, take_rows
from zarathustra.drafting.baselines.objectives import fit_constant
from zarathustra.drafting.baselines.problem import Folds, Problem, find_scale
from zarathustra.drafting.baselines.validation import Validation, score_outputs
from zarathustra.drafting.labels import Encoded, attach_labels, describe_rare_classes
from zarathustra.drafting.options import Options
from zarathustra.drafting.splitting import describe_split
from zarathustra.formats.evaluators.holdout import MIN_ROWS
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Columns,
    Media,
    Supervised,
    apply_preprocessing,
    match_categories,
)
from zarathustra.formats.source_checks import check_for_secret
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.registry import get_kind
from zarathustra.scoring.holdout import OUT_OF_RANGE

TEST_SET_IS: Final = "The hidden test set is"


def build_problem(
    architecture: bytes, fitted: Supervised, rows: Encoded, evaluator: Mapping[str, Any], folds: Folds
) -> Problem:
    """Return the problem of predicting these rows, as the evaluator scores it."""
    metric, positive_class = evaluator["metric"], evaluator.get("positive_class")
    return Problem(architecture, fitted, rows.inputs, rows.targets, metric, folds, rows.weights, positive_class)


def encode_rows(fitted: Supervised, columns: Columns, target: str, notes: dict[str, str]) -> Encoded:
    """Apply the fitted preprocessing to new rows. Rows whose class did not occur in training are left out."""
    if fitted.target.classes:
        known = np.flatnonzero(match_categories(fitted.target.classes, columns[target]) >= 0)
        if unknown := len(columns[target]) - len(known):
            notes["new classes"] = f"{format_count(unknown)} left out, for a class that no training row has"
            columns = take_rows(columns, known)
    notes |= get_kind(fitted).describe_unseen(columns)
    return attach_labels(apply_preprocessing(fitted, columns), fitted, columns, target)


def check_test_set(problem: Problem, hidden: Encoded, notes: dict[str, str], *, min_rows: int = MIN_ROWS) -> None:
    """Validate a competition's test set, and add remarks about it to `notes`.

    Raises Invalid(BAD_DATA) if it cannot be scored.
    """
    training, target, rows = Encoded(problem.inputs, problem.targets), problem.preprocessing.target, len(hidden.targets)
    center, scale = fit_constant(problem), find_scale(problem.architecture)
    if rows < min_rows:
        raise Invalid(Reason.BAD_DATA, f"only {rows} hidden rows have a class from training; {min_rows} are needed")
    # When the project opens, operators also score the baseline on the first training rows.
    first = training.targets[:rows], None if problem.weights is None else problem.weights[:rows]
    for where, (targets, weights) in (
        ("hidden rows", (hidden.targets, hidden.weights)),
        ("first training rows", first),
    ):
        constant = np.tile(center, (len(targets), 1))
        if score_outputs(problem.metric, constant, targets, where, scale=scale, weights=weights) == OUT_OF_RANGE:
            extreme = targets.flat[np.abs(targets - center).argmax()] * target.scale + target.mean
            why = f"{target.name!r} has outliers too extreme to score, such as {extreme:.6g}: remove or transform them"
            raise Invalid(Reason.BAD_DATA, why)
    if target.classes:
        sizes = np.bincount(hidden.targets, minlength=len(target.classes))
        notes |= describe_rare_classes(dict(zip(target.classes, sizes.tolist(), strict=True)))


def encode_leaderboard(problem: Problem, columns: Columns, target: str) -> Encoded | None:
    """Encode the rows of the public leaderboard. Returns None if there are none, or if the metric cannot score them."""
    if not len(columns[target]):
        return None
    try:
        rows = encode_rows(problem.preprocessing, columns, target, {})
        constant = np.tile(fit_constant(problem), (len(rows.targets), 1))
        scale, positive = find_scale(problem.architecture), problem.positive_class
        scores = score_outputs(
            problem.metric, constant, rows.targets, "rows", scale=scale, weights=rows.weights, positive_class=positive
        )
    except Invalid:  # for example, AUC on rows of one class
        return None
    return None if scores == OUT_OF_RANGE else rows


def describe_rows(training: Encoded, hidden: Encoded, options: Options) -> dict[str, str]:
    """Return the summary lines that say how many rows are public and hidden, and how they were split."""
    rows = f"{len(training.targets):,} public, {len(hidden.targets):,} hidden"
    return {"rows": rows, "test set": describe_split(options)}


def describe_test_set(
    options: Options, architecture: bytes, evaluator: Mapping[str, Any], validation: Validation
) -> str:
    """Return the paragraph of a competition's description that tells entrants how to validate and what to beat."""
    text = f"{TEST_SET_IS} {describe_split(options)}."
    spec = ProjectSpec(architecture=architecture, evaluator=encode_document(evaluator), preprocessing=b"")
    if spec.has_open_architecture:  # the chain shows the score on training rows, which trees fit too well
        score = spec.measure.format_score(mean_score(validation.runs[validation.baseline]))
        text += f" The baseline's validation score is {score}."
    return clean_text(text)


def check_texts(fitted: Supervised, columns: Columns) -> list[Finding]:
    """Search a competition's sentences for secrets. `check` cannot, because the hidden ones are stored as tokens."""
    if not isinstance(fitted, Media):
        return []
    texts = "\n".join(value for value in columns[fitted.name] if isinstance(value, str))
    return check_for_secret(f"column {fitted.name!r}", texts.encode(errors="replace"))
