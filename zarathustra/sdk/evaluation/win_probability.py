"""Bootstrap estimate of the probability that a challenger becomes the champion.

An evaluation samples its rounds independently, so resampling locally scored rounds simulates future evaluations. The
contract's promotion rule is applied to each. The samples of a round stay together.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Final, NamedTuple, Self

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.promotion import MAX_LOSS_NANO, ModelRun, compute_gain
from zarathustra.core.statistics.worst_half import pool_scores
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, Ppm

TASKS: Final = 100

Integers = NDArray[np.int64]


@dataclass(frozen=True)
class WinRule:
    """The statistical test that a submitted model must pass to replace a project's best model.

    The significance level is `level` if that is set. Otherwise it is computed from `alpha_ppm`, the project's alpha in
    parts per million, and `k`, the number of earlier evaluations. A project with a goal sets `is_worst_half`, and has
    no level.
    """

    rounds: int
    min_gain: Micro
    alpha_ppm: Ppm
    k: int = 0
    level: Decimal | None = None
    is_worst_half: bool = False


@dataclass(frozen=True, eq=False)
class Pool:
    """One model's pooled per-round scores from several runs. `losses` is rounds × samples, if the metric has losses."""

    scores: Integers
    losses: Integers | None
    quantum: Micro
    largest_loss: int = MAX_LOSS_NANO
    largest_difference: int = 0

    @classmethod
    def of(cls, runs: Sequence[ModelRun]) -> Self:
        scores = np.array([score for run in runs for score in run.scores], np.int64)
        losses = [run.losses for run in runs if run.losses is not None]
        joined = np.concatenate(losses).reshape(scores.size, -1) if losses else None
        return cls(scores, joined, runs[0].quantum, runs[0].largest_loss, runs[0].largest_difference)

    def choose(self, rounds: Integers) -> ModelRun:
        """Return a bootstrap resample of this model's scores, made of the test batches (rounds) with these indices."""
        losses = None if self.losses is None else self.losses[rounds].ravel()
        scores = tuple(map(Micro, self.scores[rounds].tolist()))
        return ModelRun(scores, losses, self.quantum, self.largest_loss, self.largest_difference)

    def lift(self, mean: float, best: Micro) -> "Pool":
        """Simulate a model with the given mean score by scaling this model's errors. `best` is the perfect score."""
        if self.losses is None:
            return replace(self, scores=_clip_and_round(self.scores + (mean - self.scores.mean()), MAX_SCORE_MICRO))
        share = (best - mean) / (best - self.scores.mean())
        scores = _clip_and_round(best - (best - self.scores) * share, MAX_SCORE_MICRO)
        return replace(self, scores=scores, losses=_clip_and_round(self.losses * share, MAX_LOSS_NANO))


class SimulatedVerdict(NamedTuple):
    """The challenger's score and its proven gain."""

    score: int
    gain: int


def estimate_promotion_probability(champion: Pool, challenger: Pool, rule: WinRule) -> float:
    """Return the fraction of simulated evaluations that promote the challenger.

    The two pools must be paired by round.
    """
    return sum(verdict.gain >= rule.min_gain for verdict in simulate_verdicts(champion, challenger, rule)) / TASKS


def is_promoted_at_least(share: float, champion: Pool, challenger: Pool, rule: WinRule) -> bool:
    """Return whether `estimate_promotion_probability` reaches `share`, and stop simulating once it cannot."""
    possible_wins = TASKS
    for verdict in simulate_verdicts(champion, challenger, rule):
        if verdict.gain < rule.min_gain:
            possible_wins -= 1
        if possible_wins / TASKS < share:
            return False
    return True


def simulate_verdicts(champion: Pool, challenger: Pool, rule: WinRule) -> Iterator[SimulatedVerdict]:
    """Yield the results of TASKS simulated evaluations. The two pools must be paired by round."""
    random = np.random.default_rng(0)  # fixed seed, so the estimate is reproducible
    for _ in range(TASKS):
        rounds = random.integers(0, champion.scores.size, rule.rounds)
        old, new = champion.choose(rounds), challenger.choose(rounds)
        gain = compute_gain(
            old, new, k=rule.k, alpha_ppm=rule.alpha_ppm, level=rule.level, is_worst_half=rule.is_worst_half
        )
        score = pool_scores(new.scores) if rule.is_worst_half else sum(new.scores) // rule.rounds
        yield SimulatedVerdict(score, gain.lower_bound)


def _clip_and_round(values: NDArray[np.float64], limit: int) -> Integers:
    return np.rint(np.clip(values, -limit, limit)).astype(np.int64)
