"""Scores a model in rounds: runs it on fresh samples and compares its outputs with the targets.

The arithmetic is deterministic, so a single run gives the same integers on every machine.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import FAILED_ROUND, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples, Targets
from zarathustra.formats.evaluators.goals import Goal
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.engines import Graph, build_graph, iter_sequence_losses
from zarathustra.scoring.holdout import join_blocks, measure_blocks, score_blocks
from zarathustra.scoring.metrics import (
    EXACT_LOSSES,
    Round,
    build_failed_round,
    compute_largest_difference,
    compute_largest_loss,
    compute_sample_losses,
    has_losses,
    join_rounds,
    score_rounds,
    score_sample_losses,
)
from zarathustra.scoring.owner_code.answers import Compute, GraphCompute

JOINED_SAMPLES = 4096  # small rounds are batched together up to this size


@dataclass(frozen=True)
class Part:
    """Several rounds that are computed as one batch: each round's samples, and their concatenated targets."""

    drawn: Sequence[Samples]
    targets: Targets

    @property
    def samples(self) -> Samples:
        return join_samples(self.drawn)


class LoadedModel:
    """A model with its evaluator, ready to score any of a task's rounds. Methods raise Invalid if scoring fails."""

    def __init__(self, architecture: Architecture, evaluator: Evaluator, tensors: Tensors, *, seed: Seed, rounds: int):
        self._architecture = architecture
        self._evaluator = evaluator
        self._graph = build_graph(architecture, tensors)
        self._draw = None if evaluator.holdout else evaluator.open_task(architecture.inputs, seed, rounds)

    @property
    def has_blocks(self) -> bool:
        """Whether the rounds are blocks of a hidden test set, which can only be scored all together."""
        return self._draw is None

    def score(self, rounds: range, *, skips_failed_rounds: bool = False) -> ModelRun:
        """Score the model on `rounds`, or on the whole hidden test set if the project has one.

        With `skips_failed_rounds`, a round with non-finite model outputs is marked as failed instead of raising an
        error, unless all rounds fail.
        """
        evaluator = self._evaluator
        if self._draw is None:
            return score_blocks(self._architecture, self._graph, evaluator)
        try:
            results = self._score_rounds(self._draw, rounds)
        except Invalid as error:
            if not skips_failed_rounds or error.reason is not Reason.NOT_FINITE:
                raise
            results = [self._score_or_skip(self._draw, number) for number in rounds]
            if all(one.score == FAILED_ROUND for one in results):
                raise
        return join_rounds(
            results,
            evaluator.samples,
            largest_loss=compute_largest_loss(evaluator.goals),
            largest_difference=compute_largest_difference(evaluator.goals),
        )

    def _score_rounds(self, draw: Callable[[int], Samples], rounds: range) -> list[Round]:
        parts = iter_parts(self._evaluator, draw, rounds, most=JOINED_SAMPLES)
        return [
            one
            for part in parts
            for one in _score_round_group(self._architecture, self._graph, self._evaluator.goals, part)
        ]

    def _score_or_skip(self, draw: Callable[[int], Samples], number: int) -> Round:
        try:
            return self._score_rounds(draw, range(number, number + 1))[0]
        except Invalid as error:
            if error.reason is not Reason.NOT_FINITE:
                raise
            return build_failed_round(self._evaluator.samples if has_losses(self._evaluator.goals) else 0)

    def measure(self, blocks: range) -> bytes:
        """Run the model on some blocks of a hidden test set, and return the per-row measurements for `join`."""
        return measure_blocks(self._architecture, self._graph, self._evaluator, blocks=blocks).astype("<f8").tobytes()

    def join(self, measured: bytes) -> ModelRun:
        """Score a hidden test set from the measurements of all its blocks, in order."""
        return join_blocks(self._architecture, self._evaluator, np.frombuffer(measured, "<f8"))


def score_model(
    architecture: Architecture, evaluator: Evaluator, tensors: Tensors, *, seed: Seed, rounds: int
) -> ModelRun:
    """Score a model on all rounds. Raises Invalid with the reason if it cannot be scored."""
    return LoadedModel(architecture, evaluator, tensors, seed=seed, rounds=rounds).score(range(rounds))


def _score_round_group(architecture: Architecture, graph: Graph, goals: Sequence[Goal], part: Part) -> list[Round]:
    """Score a group of rounds. For metrics with per-sample losses, only one batch of outputs is held in memory."""
    if not has_losses(goals):
        return score_rounds(goals, graph.run(part.samples), part.targets, rounds=len(part.drawn), losses=EXACT_LOSSES)
    if len(goals) == 1 and goals[0].definition.is_language_model:
        lost = [goals[0].unit * x for x in iter_sequence_losses(architecture, graph, part.samples, part.targets[0])]
    else:
        lost = [
            compute_sample_losses(goals, outputs, [target[batch] for target in part.targets], EXACT_LOSSES)
            for batch, outputs in graph.iter_batches(part.samples)
        ]
    return score_sample_losses(goals, np.concatenate(lost), part.targets, rounds=len(part.drawn))


def iter_parts(evaluator: Evaluator, draw: Callable[[int], Samples], rounds: range, *, most: int) -> Iterator[Part]:
    """Sample a task's rounds, and yield them in groups of up to `most` samples (at least one round each)."""
    step = max(1, most // evaluator.samples)
    for start in range(0, len(rounds), step):
        drawn = [draw(number) for number in rounds[start : start + step]]
        wanted = zip(*(evaluator.compute_targets(samples) for samples in drawn), strict=True)
        yield Part(drawn, tuple(np.concatenate(targets) for targets in wanted))


def join_samples(rounds: Sequence[Mapping[str, NDArray[Any]]]) -> dict[str, NDArray[Any]]:
    """Concatenate the named arrays of several rounds into one batch."""
    return {name: np.concatenate([samples[name] for samples in rounds]) for name in rounds[0]}


def load_model(architecture: Architecture, tensors: Tensors, _: Seed) -> Compute:
    """Return the function through which a project owner's Python evaluator calls the model."""
    return GraphCompute(build_graph(architecture, tensors))
