"""Measures how much a model gains by memorizing a project's public rows.

A nearest-neighbour model sees many augmented samples of half of the rows. If it scores higher on new samples of that
half than on the other half, the difference is pure memorization. Augmentation can reduce it, but see `ranking`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from fractions import Fraction
from operator import mul
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.data_set import DataSet
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.evaluators.goals import MAX_LOSS, Goal
from zarathustra.scoring.metrics import score_round, to_micro
from zarathustra.sdk.projects.definition import Artefacts

FEW_SAMPLES, MANY_SAMPLES = 256, 1024  # bounds on the samples per round
REMEMBERED_SAMPLES: Final = 16 * MANY_SAMPLES
MAX_GAIN: Final = Micro(100_000)  # a tenth of the gap between predicting the mean and a perfect model
SEED: Final = Seed(bytes(32))  # fixed, so the result changes only if the project does

Columns = NDArray[np.float64]


@dataclass(frozen=True)
class Recall:
    """A nearest-neighbour model's scores on memorized rows and on unseen rows, as R² or accuracy."""

    seen_score: Micro
    other_score: Micro

    @property
    def gain(self) -> Micro:
        """The score that memorizing the rows adds."""
        return Micro(self.seen_score - self.other_score)


def measure_memorization(artefacts: Artefacts, *, rounds: int) -> Recall | None:
    """Measure how much a model's score rises from memorizing a project's public rows.

    Returns None for a text, generated data, a hidden test set, or a Python evaluator, whose use of the data is unknown.
    Raises Invalid if the evaluator or its data is malformed.
    """
    if not artefacts.data or artefacts.spec.has_python_evaluator or artefacts.spec.is_competition:
        return None
    architecture = artefacts.spec.fixed_architecture
    evaluator = artefacts.spec.load_evaluator(artefacts.data, rounds)
    if evaluator.data is None or evaluator.data.rows < 2 or evaluator.data.is_stream:
        return None
    recalls = [_measure_output_memorization(architecture, evaluator, evaluator.data, goal) for goal in evaluator.goals]
    weights = [goal.weight / sum(one.weight for one in evaluator.goals) for goal in evaluator.goals]
    return Recall(
        seen_score=Micro(round(sum(map(mul, weights, (recall.seen_score for recall in recalls))))),
        other_score=Micro(round(sum(map(mul, weights, (recall.other_score for recall in recalls))))),
    )


def validate_memorization(recall: Recall) -> None:
    """Raise Invalid(BAD_EVALUATOR) if memorizing the rows gains more than MAX_GAIN."""
    if recall.gain > MAX_GAIN:
        raise Refusal.of(
            Rule.MEMORIZABLE_ROWS,
            "models can memorize the public rows: hide a test set in a competition, with `holdout` (--holdout), or "
            "add augmentation",
            known_rows=recall.seen_score,
            other_rows=recall.other_score,
        )


def _measure_output_memorization(architecture: Architecture, evaluator: Evaluator, data: DataSet, goal: Goal) -> Recall:
    """Measure memorization for one output of the model."""
    samples = min(max(evaluator.samples, FEW_SAMPLES), MANY_SAMPLES)  # bounds the memory that images need
    evaluator = replace(evaluator, samples=samples, goals=(goal,))
    seen, other = (replace(evaluator, data=_take_half(data, start)) for start in range(2))
    asked = [_sample_round(architecture, half, number) for number, half in enumerate((seen, other))]
    remembered = (_sample_round(architecture, seen, number) for number in range(2, 2 + REMEMBERED_SAMPLES // samples))
    answers = np.split(_predict_nearest(np.concatenate([inputs for inputs, _ in asked]), remembered), 2)
    return Recall(*(_score(goal, given, targets) for given, (_, targets) in zip(answers, asked, strict=True)))


def _take_half(data: DataSet, start: int) -> DataSet:
    """Return a data set that has only every other row of the given one."""
    tensors = {name: values[start::2] for name, values in data.tensors.items()}
    return replace(data, rows=len(range(start, data.rows, 2)), tensors=tensors)


def _sample_round(architecture: Architecture, evaluator: Evaluator, number: int) -> tuple[Columns, Columns]:
    """Sample one test batch as the evaluator would, and return its inputs and targets as samples × columns."""
    samples = evaluator.draw(architecture.inputs, sub_seed(SEED, number))
    inputs = [samples[item.id].reshape(evaluator.samples, -1).astype(np.float64) for item in architecture.inputs]
    (targets,) = evaluator.compute_targets(samples)
    return np.hstack(inputs), targets


def _predict_nearest(asked: Columns, remembered: Iterable[tuple[Columns, Columns]]) -> Columns:
    """Predict each input's target from its nearest neighbour among the memorized samples."""
    answers, nearest = np.zeros((len(asked), 1)), np.full((len(asked), 1), np.inf)
    for inputs, targets in remembered:
        distances = np.square(inputs).sum(axis=1) - 2 * asked @ inputs.T  # squared distance, up to a constant per row
        found = distances.argmin(axis=1)
        least = distances.min(axis=1, keepdims=True)
        answers = np.where(least < nearest, targets[found], answers)
        nearest = np.minimum(least, nearest)
    return answers


def _score(goal: Goal, answers: Columns, targets: Columns) -> Micro:
    if goal.definition.is_regression:
        return score_round("r2", answers, targets, loss_range=MAX_LOSS).score
    return to_micro(Fraction(int((answers == targets).all(axis=1).sum()), len(targets)))
