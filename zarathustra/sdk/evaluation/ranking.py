"""Detects augmentation that reverses the ranking of models on a project's public rows.

Two ridge regressions on random features are cross-validated, as quick stand-ins for neural networks. One is fitted to
the rows as they are, the other to the evaluator's augmented samples. If the evaluator prefers the second while held-out
rows prefer the first, the project pays for worse models.
"""

from dataclasses import dataclass, replace
from math import prod
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.findings import Finding, Rule
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.data_set import DataSet
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.scoring.metrics import MICRO
from zarathustra.sdk.projects.definition import Artefacts

FOLDS: Final = 3
MAX_ROWS: Final = 6_000
MAX_COLUMNS: Final = 1_024  # with these limits, the check takes seconds
MAX_CLASSES: Final = 256
SAMPLES: Final = 10_000  # augmented samples for each fit, and again for scoring it
HIDDEN: Final = 128  # random ReLU features
MIN_DIFFERENCE: Final = 0.005  # of accuracy or R²; smaller reversals do no harm
STANDARD_ERRORS: Final = 2
RIDGE: Final = 1e-3  # one-hot columns are collinear
SEED: Final = Seed(bytes(32))

Columns = NDArray[np.float64]
Rows = tuple[Columns, Columns]  # inputs, and targets: numbers, or one-hot classes


@dataclass(frozen=True)
class Reversal:
    """Evidence that a project's evaluator ranks a worse model above a better one.

    The worse model leads by `paid_gain` on the evaluator's augmented samples, but trails by `real_loss` on held-out
    rows.
    """

    metric: str  # "accuracy" or "R²"
    paid_gain: Micro
    real_loss: Micro


def object_to_reversal(reversal: Reversal) -> Finding:
    message = (
        "The augmentation reverses the ranking of models: a small model that is tuned to it gains "
        f"{reversal.paid_gain / MICRO:.3f} in {reversal.metric} by your evaluator, but loses "
        f"{reversal.real_loss / MICRO:.3f} on held-out rows. You would pay for worse models."
    )
    remedy = "Hide a test set in a competition instead, with `holdout` (--holdout)."
    return Finding(Rule.REVERSED_RANKING, message, remedy)


def find_reversal(artefacts: Artefacts, *, rounds: int) -> Reversal | None:
    """Test whether the evaluator's augmentation makes a worse model rank higher, and return the evidence or None.

    Only projects with one output and augmented public rows of up to MAX_COLUMNS numbers are tested. Raises Invalid if
    the evaluator or its data is malformed.
    """
    if not artefacts.data or artefacts.spec.has_python_evaluator:
        return None
    architecture = artefacts.spec.fixed_architecture
    evaluator = artefacts.spec.load_evaluator(artefacts.data, rounds)
    data = evaluator.data
    if data is None or not _is_testable(architecture, evaluator, data):
        return None
    rows = np.random.default_rng(0).permutation(data.rows)[:MAX_ROWS]
    folds = [_compare_models_on_fold(architecture, evaluator, data, rows, fold) for fold in range(FOLDS)]
    paid, real = (np.concatenate(parts) for parts in zip(*folds, strict=True))
    if not (_is_significant(paid) and _is_significant(-real)):
        return None
    metric = "R²" if evaluator.goals[0].definition.is_regression else "accuracy"
    return Reversal(metric, Micro(round(paid.mean() * MICRO)), Micro(round(-real.mean() * MICRO)))


def _is_testable(architecture: Architecture, evaluator: Evaluator, data: DataSet) -> bool:
    changes = [change for changes in data.changes.values() for change in changes]
    return (
        bool(changes)
        and not any(change.margin for change in changes)  # an uncropped row does not fit the model
        and not (evaluator.generators or data.is_stream)
        and len(evaluator.goals) == 1
        and data.rows >= 10 * FOLDS
        and data.count_elements(architecture.inputs) <= MAX_COLUMNS
        and prod(architecture.output_shapes[0]) <= MAX_CLASSES
    )


def _compare_models_on_fold(
    architecture: Architecture, evaluator: Evaluator, data: DataSet, rows: NDArray[np.int64], fold: int
) -> tuple[Columns, Columns]:
    """Fit one model on augmented rows and one on plain rows, and compare their losses on one fold.

    Returns the first model's advantage on each augmented sample, and on each held-out row.
    """
    is_held_out = np.arange(len(rows)) % FOLDS == fold
    seen, held_out = (
        {name: values[rows[chosen]] for name, values in data.tensors.items()} for chosen in (~is_held_out, is_held_out)
    )
    sampler = replace(evaluator, samples=SAMPLES, data=replace(data, rows=int((~is_held_out).sum()), tensors=seen))
    augmented, scored = (sampler.draw(architecture.inputs, sub_seed(SEED, 2 * fold + one)) for one in range(2))
    plain, tuned = (_fit_ridge(_to_rows(architecture, evaluator, samples)) for samples in (seen, augmented))
    is_number = evaluator.goals[0].definition.is_regression

    def compute_advantage(samples: Samples) -> Columns:
        table = _to_rows(architecture, evaluator, samples)
        return _compute_losses(plain, table, is_number=is_number) - _compute_losses(tuned, table, is_number=is_number)

    return compute_advantage(scored), compute_advantage(held_out)


def _to_rows(architecture: Architecture, evaluator: Evaluator, samples: Samples) -> Rows:
    (targets,) = evaluator.compute_targets(samples)
    inputs = [samples[item.id].reshape(len(targets), -1) for item in architecture.inputs]
    if not evaluator.goals[0].definition.is_regression:
        classes = max(2, prod(architecture.output_shapes[0]))
        targets = (targets == np.arange(classes)).astype(np.float64)
    linear = np.hstack([*inputs, np.ones((len(targets), 1))], dtype=np.float64)
    projection = np.random.default_rng(0).standard_normal((linear.shape[1], HIDDEN)) / np.sqrt(linear.shape[1])
    return np.hstack([linear, np.maximum(linear @ projection, 0)]), targets


def _fit_ridge(rows: Rows) -> Columns:
    """Return the weights of a ridge regression."""
    inputs, targets = rows
    gram = inputs.T @ inputs / len(inputs)
    return np.asarray(np.linalg.solve(gram + RIDGE * np.eye(len(gram)), inputs.T @ targets / len(inputs)), np.float64)


def _compute_losses(weights: Columns, rows: Rows, *, is_number: bool) -> Columns:
    """Return each row's loss: its squared error relative to the targets' variance, or 1 for a wrong class."""
    inputs, targets = rows
    if is_number:
        return np.asarray(np.square(inputs @ weights - targets).mean(axis=1) / (targets.var(axis=0).mean() or 1.0))
    return np.asarray((inputs @ weights).argmax(axis=1) != targets.argmax(axis=1), np.float64)


def _is_significant(leads: Columns) -> bool:
    return bool(leads.mean() > max(MIN_DIFFERENCE, STANDARD_ERRORS * leads.std() / np.sqrt(len(leads))))
