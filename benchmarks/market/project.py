"""The terms of a simulated project, as creation derives them."""

from dataclasses import dataclass, replace
from functools import cached_property
from math import asinh, sinh
from typing import Final

import numpy as np

from benchmarks.market.losses import Family
from zarathustra.authoring.continuous.prices import Prices, derive_prices
from zarathustra.core.project import RewardRule
from zarathustra.core.rewards import RewardSchedule
from zarathustra.core.statistics.worst_half import MICRO, pool_scores
from zarathustra.core.types import Wei
from zarathustra.scoring.owner_code.arrays import Array

REWARD: Final = Wei(10**18)
POOL: Final = 2 * REWARD
COST: Final = Wei(21 * 10**14)  # the default fee of a small project
GAS: Final = 26 * 10**13  # for one submission at about 1 gwei
TESTS: Final = 20_000  # sampled once for each project, because a search runs millions


@dataclass(frozen=True)
class Project:
    """A project whose baseline has a mean loss of 1. Progress is a share of the way from there to `goal`."""

    family: Family
    goal: float
    rounds: int
    prices: Prices
    rule: RewardRule = RewardRule.CAPPED
    is_cumulative: bool = True  # false on the markets before 0.13.0
    has_failing_baseline: bool = False  # in every test after its opening one

    @cached_property
    def schedule(self) -> RewardSchedule:
        return RewardSchedule(self.rule, self.prices.rate, REWARD, self.prices.min_gain)

    @cached_property
    def way(self) -> float:
        return asinh(1 / self.goal) - asinh(1)

    @cached_property
    def tests(self) -> Array:
        """The rounds' losses of three models with a true mean of 1, indexed by test, model and round."""
        return np.stack(self.family(np.random.default_rng(0), (TESTS, self.rounds), 1), axis=1)

    @property
    def noise(self) -> float:
        return compute_noise(self.tests[:, 0].mean(axis=1), self.goal)

    def to_earlier_market(self, rule: RewardRule = RewardRule.CAPPED) -> Project:
        """Return the same project without the cumulative reward."""
        return replace(self, rule=rule, is_cumulative=False)

    def to_loss(self, progress: float) -> float:
        return self.goal * sinh(asinh(1) + (1 - progress) * self.way)


def create_project(family: Family, rounds: int, improvement: float, rng: np.random.Generator) -> Project:
    goal, trial = 1 - improvement, family(rng, (16,), 1)[0]
    scores = to_scores(trial / trial.mean(), goal)[0].tolist()
    full_gain = to_scores(np.array(goal), goal).item() - pool_scores(scores)
    return Project(family, goal, rounds, derive_prices(REWARD, COST, full_gain, scores, rounds))


def compute_noise(means: Array, goal: float) -> float:
    """Return a test's standard error as a share of the way, from the baseline's mean losses in many tests."""
    return float(np.arcsinh(means / goal).std() / (asinh(1 / goal) - asinh(1)))


def to_scores(losses: Array, goal: float) -> Array:
    return np.atleast_2d(np.rint(-MICRO * np.arcsinh(losses / goal))).astype(np.int64)
