"""Simulates one project from its publication on: its tests, its champion and its payments."""

from math import asinh
from typing import Final, NamedTuple

import numpy as np

from benchmarks.market.project import GAS, POOL, REWARD, TESTS, Project
from zarathustra.core.cumulative_gain import PaidProgress, compute_cumulative_gain, count_deciding_batches
from zarathustra.core.rewards import Ledger, compute_reward, compute_unpaid
from zarathustra.core.statistics.worst_half import MICRO
from zarathustra.scoring.owner_code.arrays import Array

ROUNDS: Final = 32
PUBLICATION_GAS: Final = 3 * GAS
HALF: Final = ROUNDS // 2
BASELINE_BATCHES: Final = count_deciding_batches(ROUNDS)
FIRST_WEIGHTS: Final = np.array([[1.0, 0.0], [0.0, -1.0], [1.0, -1.0]])
GAIN_SIGNS: Final = np.array([1.0, -1.0])


class Model(NamedTuple):
    """A model with `progress` on ordinary inputs, and a mean number of `failures` in a test.

    Each failure adds `damage` to its round's loss. The model with more failures also fails wherever the other does.
    """

    progress: float = 0.0
    failures: float = 0.0
    damage: float = 0.0


class Simulation:
    """A published project. `paid` is the sum of its rewards, and `spent` that of the players' fees and gas.

    A miss costs one fee.
    """

    def __init__(self, project: Project, rng: np.random.Generator, baseline: Model, *, publications: int = 1) -> None:
        """Publish the baseline, and keep the publication in which it scores highest."""
        self.project = project
        self.champion = self._baseline = baseline
        self.paid = self.wins = self.capped_misses = self._others_profit = 0
        self.spent = (publications - 1) * (project.prices.fee + PUBLICATION_GAS)
        self.most_failures = 0.0
        self._rng = rng
        self._pool = POOL
        self._budget = project.prices.budget - project.prices.fee
        self._baseline_score = max(compute_score(test[0]) for test in self._sample_tests(baseline, publications))

    @property
    def profit(self) -> float:
        """The current player's rewards less its fees and gas, in ETH."""
        return (self.paid - self.spent - self._others_profit) / REWARD

    def top_up(self) -> None:
        self._pool, self._budget = POOL, self.project.prices.budget

    def forget_income(self) -> None:
        """Start another player's account: the rewards and costs so far were somebody else's."""
        self._others_profit = self.paid - self.spent

    def submit(self, challenger: Model, *, tries: int = 1, min_reward: float = 0) -> bool:
        """Submit a model until it wins, and return whether it has.

        `min_reward` is the contributor's price, so a test that would pay no more than that is a miss.
        """
        if self._pool < REWARD or self._budget < self.project.prices.fee:
            return False
        prices, tests = self.project.prices, self._sample_tests(challenger, tries)
        lowest_leads = np.sort(tests[:, 0] - tests[:, 1])[:, :HALF].sum(axis=1)
        for misses in np.flatnonzero(lowest_leads > 0).tolist():
            reward = self._price(tests[misses])
            if reward > min_reward:
                self.spent += misses * (prices.fee + GAS) + GAS
                self._crown(challenger, reward)
                return True
        self.spent += tries * (prices.fee + GAS)
        return False

    def _price(self, test: Array) -> int:
        schedule, gain = self.project.schedule, self._certify(test)
        unpaid = compute_unpaid(schedule, Ledger(self._baseline_score, self.paid), compute_score(test[1]))
        reward = compute_reward(schedule, gain, unpaid=unpaid)
        if gain >= schedule.min_gain and not reward:
            self.capped_misses += 1
        return reward

    def _certify(self, test: Array) -> int:
        gain, prices = estimate_proven_gain(test[:2]), self.project.prices
        if not (self.project.is_cumulative and self.paid):
            return gain
        progress = PaidProgress.of(rewards_paid=self.paid, reward_rate=prices.rate, min_gain=prices.min_gain)
        if not progress.is_win(gain):
            return gain
        pair = test[[2, 1]]  # the baseline and the challenger
        over_baseline = None if self.project.has_failing_baseline else estimate_proven_gain(pair, BASELINE_BATCHES)
        median = estimate_median_gain(test[:2])
        return compute_cumulative_gain(progress, over_champion=gain, over_baseline=over_baseline, median=median)

    def _crown(self, challenger: Model, reward: int) -> None:
        self.champion = challenger
        self.paid += reward
        self.wins += 1
        self._pool -= reward
        self._budget -= self.project.prices.fee
        self.most_failures = max(self.most_failures, challenger.failures)

    def _sample_tests(self, challenger: Model, count: int) -> Array:
        """Return losses in units of the goal, indexed by test, model (in the order of `Losses`) and round."""
        project, models = self.project, (self.champion, challenger, self._baseline)
        tests: Array = project.tests[self._rng.integers(TESTS, size=count)]
        hits: Array | int = 0
        sampled_failures = 0.0
        for index, model in sorted(enumerate(models), key=lambda pair: pair[1].failures):
            hits = hits + self._sample_hits(model.failures - sampled_failures, count)
            sampled_failures = model.failures
            tests[:, index] = tests[:, index] * project.to_loss(model.progress) + hits * model.damage
        return tests / project.goal

    def _sample_hits(self, failures: float, count: int) -> Array | int:
        return self._rng.poisson(failures / ROUNDS, (count, ROUNDS)) if failures else 0


def compute_score(losses: Array) -> int:
    return round(-MICRO * asinh(losses.sum() / ROUNDS))


def estimate_median_gain(test: Array) -> int:
    """Return the challenger's median gain, as the slower `compute_median_gain` does."""
    return round(MICRO * float(np.sort(GAIN_SIGNS @ np.arcsinh(test))[HALF - 1]))


def estimate_proven_gain(test: Array, deciding: int = HALF) -> int:
    """Return the challenger's gain on its worst half, as the far slower `compute_proven_gain` does.

    From three starts, it moves to the half that is worst for the gain's tangent, until that finds nothing lower. A
    local minimum overestimates the gain, which favours attackers.
    """
    weights, lowest = FIRST_WEIGHTS, np.full(len(FIRST_WEIGHTS), np.inf)
    while True:
        halves = (weights @ test).argsort()[:, :deciding]
        means = test.T[halves].sum(axis=1) / deciding
        gains = np.arcsinh(means) @ GAIN_SIGNS
        if (lowest - gains).max() < 1 / MICRO:
            return max(0, round(MICRO * float(gains.min())))
        weights, lowest = GAIN_SIGNS / np.hypot(1, means), np.minimum(lowest, gains)
