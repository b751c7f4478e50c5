"""Searches an evaluator's generated data for rare samples that cannot be scored, before the project is published.

For example, `log(x)` of integers that start at 0 may fail in one evaluation out of three, or out of a thousand, and
that suspends the project. So every possible value of an integer input is tried, and the data of many evaluations is
sampled. No model is run, so this is fast.
"""

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import prod
from typing import Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.types import Seed
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.scoring.metrics import score_rounds

CHUNK: Final = 2**20  # numbers per batch
MAX_TRIED: Final = 2**22  # values × positions of an input; above this, only the extremes and -1, 0 and 1 are tried
MAX_DRAWN: Final = 2**21  # total numbers to sample
SHOWN: Final = 4  # values of a sample in a message

Columns = Mapping[str, NDArray[np.float64]]


def validate_integers(architecture: AnyArchitecture, evaluator: Evaluator) -> None:
    """Raise Invalid(BAD_EVALUATOR), with the sample, if some value of an integer input gives an invalid target."""
    for name in evaluator.integers:
        if any(name in goal.target.names for goal in evaluator.goals):
            for samples in _iter_integer_samples(architecture, evaluator, name):
                _validate_targets(architecture, evaluator, samples)


def validate_sampled_data(architecture: AnyArchitecture, evaluator: Evaluator, rounds: int) -> None:
    """Sample the data of many evaluations. Raises Invalid(BAD_EVALUATOR) with the seed of one that fails."""
    if evaluator.data is not None and evaluator.data.is_stream:
        return  # each token of a text was compared with the vocabulary when it was loaded
    tasks = max(1, MAX_DRAWN // (rounds * evaluator.samples * _count_columns(architecture)))
    for _ in range(tasks):
        seed = Seed(secrets.token_bytes(32))
        draw = evaluator.open_task(architecture.inputs, seed, rounds)
        for number in range(rounds):
            samples = draw(number)
            try:
                targets = evaluator.compute_targets(samples)
                outputs = {
                    name: np.zeros((evaluator.samples, prod(shape)))
                    for name, shape in zip(architecture.outputs, architecture.output_shapes, strict=True)
                }
                score_rounds(evaluator.goals, outputs, targets)
            except Invalid as error:
                _validate_targets(architecture, evaluator, samples)  # names the sample, if one is the cause
                why = f"some tasks have no score: {error.message}"
                raise Refusal.of(
                    Rule.UNSCORABLE_SAMPLES, why, **error.details, seed=seed.hex(), round=number
                ) from error


def _iter_integer_samples(architecture: AnyArchitecture, evaluator: Evaluator, name: str) -> Iterator[Samples]:
    """Yield samples that try every value at every position of an integer input. All other values are random."""
    low, high = evaluator.integers[name]
    places = next(prod(item.shape) for item in architecture.inputs if item.id == name)
    tried = np.arange(low, high + 1)
    if len(tried) * places > MAX_TRIED:
        tried = np.array([one for one in (low, low + 1, -1, 0, 1, high - 1, high) if low <= one <= high])
    step = max(1, CHUNK // _count_columns(architecture))
    for place in range(places):
        for start in range(0, len(tried), step):
            values = tried[start : start + step]
            samples = replace(evaluator, samples=len(values)).draw(architecture.inputs, secrets.token_bytes(32))
            samples[name].reshape(len(values), -1)[:, place] = values
            yield samples


def _validate_targets(architecture: AnyArchitecture, evaluator: Evaluator, samples: Samples) -> None:
    """Raise Invalid(BAD_EVALUATOR) with the first sample whose target is not a finite number or a valid class."""
    columns = {name: values.reshape(len(values), -1).astype(np.float64) for name, values in samples.items()}
    widths = dict(zip(architecture.outputs, map(prod, architecture.output_shapes), strict=True))
    for goal in evaluator.goals:
        targets = goal.target.evaluate(columns)
        is_right = np.isfinite(targets).all(axis=1)
        if not goal.definition.is_regression:
            is_right &= np.isin(targets[:, 0], np.arange(max(2, widths[goal.output or architecture.outputs[0]])))
        if not is_right.all():
            row = int(is_right.argmin())
            sample = {name: columns[name][row, :SHOWN].tolist() for name in sorted(goal.target.names)}
            raise Refusal.of(
                Rule.UNSCORABLE_SAMPLES,
                "some samples have no score: their target is not a finite number or a valid class",
                target=targets[row, :SHOWN].tolist(),
                **sample,
            )


def _count_columns(architecture: AnyArchitecture) -> int:
    return sum(prod(item.shape) for item in architecture.inputs)
