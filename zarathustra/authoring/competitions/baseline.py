"""Compares a competition's baseline candidates on validation folds, and trains the best one on all public rows."""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
from threadpoolctl import threadpool_limits

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.network_training import THREADS, has_classes
from zarathustra.drafting.baselines.objectives import fit_constant
from zarathustra.drafting.baselines.problem import LARGE_TABLE, Candidates, Problem, sample_rows
from zarathustra.drafting.baselines.validation import (
    BOOSTED,
    CONSTANT,
    LINEAR,
    OWN,
    Progress,
    PseudoValues,
    Validation,
)
from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import Array, Media, Supervised, is_unscaled
from zarathustra.kinds.registry import get_kind
from zarathustra.scoring.engines import build_graph

REFERENCES: Final = (CONSTANT, LINEAR, BOOSTED)
OWN_REMARK: Final = "If your model was trained on these rows, its score is too good, and the estimates are too low."
MAX_OUTPUT_CELLS: Final = 20_000_000  # rows × classes; fitting holds several arrays of this size


def train_baseline(problem: Problem, *, is_linear: bool, progress: Progress) -> tuple[bytes, Validation]:
    """Train a competition's baseline on all public rows, and return it with every candidate's validation scores.

    The baseline is the candidate with the best score that the architecture can express, unless `is_linear` is set. If
    a candidate cannot be converted, the next best takes its place, with an objection.
    """
    with threadpool_limits(THREADS):
        models = get_kind(problem.preprocessing).build_candidates(problem, progress)
        rows = _choose_training_rows(problem)
        runs = _cross_validate(problem, models, REFERENCES if is_linear else models.names, progress)
        ranked = sorted((name for name in models.eligible if name in runs), key=lambda name: -sum(runs[name]))
        name, *others = [LINEAR] if is_linear else ranked
        remark, findings = " ".join([models.remark, *_describe_sampling(problem, models, rows)]).strip(), []
        while True:
            progress(f"training the baseline ({name}) on {len(rows):,} rows")
            try:
                baseline = models.build_baseline(name, rows)
            except Invalid as error:
                if not others:
                    raise
                finding = f"A better baseline ({name}) could not be converted: {error.message}."
                findings.append(Finding(Rule.WEAK_BASELINE, finding, "Pass your own `model` (--model)."))
                name, *others = others
            else:
                return baseline, Validation(len(problem.validation_rows), runs, name, remark, findings)


def explain_weak_baseline(fitted: Supervised) -> str:
    """Return why any usual model beats the best baseline that we can train on such data, or an empty text."""
    if isinstance(fitted, Media) and is_unscaled(fitted):
        return "The baseline is only a linear model, so a fine-tuned network is likely to win the whole prize."
    return ""


def validate_references(problem: Problem, progress: Progress) -> Mapping[str, PseudoValues]:
    """Return the validation scores of the constant, linear and boosted models."""
    with threadpool_limits(THREADS):
        models = get_kind(problem.preprocessing).build_candidates(problem, progress)
        return _cross_validate(problem, models, REFERENCES, progress)


def validate_own_model(problem: Problem, model: bytes, progress: Progress) -> Validation:
    """Score the owner's own baseline and the constant, linear and boosted models on the validation rows."""
    references, rows = validate_references(problem, progress), problem.validation_rows
    progress(f"validating: {OWN}")
    graph = build_graph(*read_model(parse_open_architecture(problem.architecture), model))
    (outputs,) = graph.run({INPUT: problem.inputs[rows]}).values()
    return Validation(len(rows), {**references, OWN: problem.score(outputs)}, OWN, OWN_REMARK)


def _choose_training_rows(problem: Problem) -> Rows:
    """Return all public rows, or a sample with a row of every class if the classes are too many for the memory."""
    rows = np.arange(len(problem.targets))
    if not has_classes(problem.targets):
        return rows
    sample = sample_rows(rows, max(LARGE_TABLE, MAX_OUTPUT_CELLS // problem.outputs))
    return np.union1d(sample, np.unique(problem.targets, return_index=True)[1])


def _describe_sampling(problem: Problem, models: Candidates, rows: Rows) -> list[str]:
    remarks = []
    if any(len(training) > models.max_validation_rows for training, _ in problem.folds):
        remarks.append(
            f"The models were compared after training on a sample of {models.max_validation_rows:,} rows, so the "
            "baseline may be better than its score."
        )
    if len(rows) < len(problem.targets):
        remarks.append(f"With {problem.outputs} classes, the baseline is trained on a sample of {len(rows):,} rows.")
    return remarks


def _cross_validate(
    problem: Problem, models: Candidates, names: Sequence[str], progress: Progress
) -> dict[str, PseudoValues]:
    constant = fit_constant(problem)  # shared by all folds, so AUC is 0.5
    folds = [(sample_rows(training, models.max_validation_rows), validation) for training, validation in problem.folds]

    def predict(name: str, training: Rows, validation: Rows) -> Array:
        if name == CONSTANT or np.ptp(problem.targets[training]) == 0:
            return np.tile(constant, (len(validation), 1))
        return models.predict(name, training, validation)

    names = [name for name in names if name in models.names]
    runs = {}
    for number, name in enumerate(names, start=1):
        progress(f"validating: {name} ({number} of {len(names)})")
        runs[name] = problem.score(np.concatenate([predict(name, *fold) for fold in folds]))
    return runs
