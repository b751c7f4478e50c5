"""Measures what small honest steps earn, and what a seller gains by hiding a rare failure and selling its repair.

Such a repair has a huge measured gain, and its seller can retry with a price until an easy seed loosens the cap. The
cumulative reward must not pay for that.

`python -m benchmarks.market.small_steps` prints a quick sample of both as JSON, and the profit of a seller who follows
an underpaid one.
"""

import json
from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from typing import Final, NamedTuple

import numpy as np

from benchmarks.market import losses
from benchmarks.market.incentives import FAMILIES, RUNS, Row, improve
from benchmarks.market.project import REWARD, Project, create_project
from benchmarks.market.simulation import ROUNDS, Model, Simulation
from benchmarks.market.strategies import HONEST_TRIES
from zarathustra.core.statistics.worst_half import MICRO

HONEST_CASES: Final = (  # the losses, and the goal's improvement over the baseline
    ("smooth", losses.sample_smooth, 0.999),
    ("smooth", losses.sample_smooth, 0.5),
    ("0/1", losses.sample_mistakes, 0.5),
    ("heavy-tailed", losses.sample_heavy_tailed, 0.5),
    ("own crashes", losses.sample_episodes, 0.5),
    ("shared crashes", losses.sample_shared_crashes, 0.5),
    ("proportional", losses.sample_proportional, 0.1),
)
ATTACKS: Final = ((0.5, 0.02), (0.1, 0.02), (0.1, 0.1), (0.02, 0.05), (0.02, 0.1), (0.02, 0.25))  # goal, real progress
FAILURES: Final = 1.5  # in a test; a fifth of all tests show none, so they can be planted
DAMAGE: Final = 100
PLANTING_TRIES: Final = 20
SELLING_TRIES: Final = 10
SEARCH_RUNS: Final = 40


class Repairs(NamedTuple):
    """A strategy that wins with a hidden failure and then sells its repair for `price`, `cycles` times."""

    price: float
    cycles: int


class EarlierMarket(Simulation):
    """A project on a market without the cumulative reward."""

    def __init__(self, project: Project, rng: np.random.Generator, baseline: Model) -> None:
        super().__init__(project.to_earlier_market(), rng, baseline)


def main() -> None:
    shares = {}
    for name, family, improvement in HONEST_CASES:
        project = create_project(family, ROUNDS, improvement, np.random.default_rng(0))
        runs = RUNS if family is losses.sample_episodes else 10  # crashes make the pay vary most between projects
        shares[f"{name}, {improvement}"] = measure_honest_pay(Simulation, project, 20, runs=runs)
    skill, project = 0.05, create_project(losses.sample_proportional, ROUNDS, 0.02, np.random.default_rng(0))
    profit = measure_profit(project, skill, Repairs(price=0.09, cycles=3), range(20))
    later = measure_later_sale(create_project(losses.sample_episodes, ROUNDS, 0.5, np.random.default_rng(0)), skill)
    print(json.dumps({"twenty steps": shares, "repairs": profit / skill, "later seller": later / skill}))


def iter_honest_rows() -> Iterator[Row]:
    """Honest pay in % of the price of the champion's true progress. In brackets, without the cumulative reward."""
    step_counts = (1, 3, 20)
    yield "losses", "goal", "noise", *(f"{steps} steps" for steps in step_counts), "baseline fails"
    for name, family, improvement in HONEST_CASES:
        project = create_project(family, ROUNDS, improvement, np.random.default_rng(0))
        rules = Simulation, EarlierMarket
        shares = ([measure_honest_pay(rule, project, steps) for rule in rules] for steps in step_counts)
        cells = (f"{100 * cumulative:.0f} ({100 * earlier:.0f})" for cumulative, earlier in shares)
        failing = measure_honest_pay(Simulation, replace(project, has_failing_baseline=True), step_counts[-1])
        yield name, f"{improvement:.1%}", f"{project.noise:.1%}", *cells, f"{100 * failing:.0f}"


def iter_attack_rows() -> Iterator[Row]:
    """The mean profit of the best way to sell repairs, as a multiple of the seller's real progress."""
    yield "goal", "noise", "real progress", "cumulative", "without"
    for improvement, skill in ATTACKS:
        project = create_project(FAMILIES["proportional"], ROUNDS, improvement, np.random.default_rng(0))
        profits = (find_best_profit(market, skill) for market in (project, project.to_earlier_market()))
        yield f"{improvement:.0%}", f"{project.noise:.1%}", skill, *(f"{profit / skill:.2f}" for profit in profits)


def measure_honest_pay(rule: type[Simulation], project: Project, steps: int, runs: int = RUNS) -> float:
    """Return the pay for nine tenths of the way in equal steps, as a share of the last champion's progress."""
    simulations = [rule(project, np.random.default_rng(seed), Model()) for seed in range(runs)]
    pay = sum(improve(simulation, 0.9, steps) for simulation in simulations)
    return pay / sum(simulation.champion.progress for simulation in simulations)


def measure_later_sale(project: Project, skill: float, runs: int = 20) -> float:
    """Return the mean profit of a seller who retries a small step, after another has sold half of the way."""
    simulations = [Simulation(project, np.random.default_rng(seed), Model()) for seed in range(runs)]
    for simulation in simulations:
        simulation.submit(Model(0.5), tries=HONEST_TRIES)
        simulation.forget_income()
        simulation.submit(Model(0.5 + skill), tries=HONEST_TRIES)
    return sum(simulation.profit for simulation in simulations) / runs


def find_best_profit(project: Project, skill: float) -> float:
    """Search a grid of prices and cycles, and measure the best strategy on other seeds. Zero cycles are honest."""
    prices = (0, skill / 2, skill + 0.02, 0.05, 0.09)
    most_cycles = min(3, int(skill / (2 * _compute_smallest_step(project))))
    grid = [Repairs(0, 0), *(Repairs(price, cycles) for price, cycles in product(prices, range(1, most_cycles + 1)))]
    best = max(grid, key=lambda strategy: measure_profit(project, skill, strategy, range(SEARCH_RUNS)))
    return measure_profit(project, skill, best, range(SEARCH_RUNS, SEARCH_RUNS + 2 * RUNS))


def measure_profit(project: Project, skill: float, strategy: Repairs, seeds: range) -> float:
    simulations = [Simulation(project, np.random.default_rng(seed), Model()) for seed in seeds]
    for simulation in simulations:
        _sell_repairs(simulation, skill, strategy)
    return sum(simulation.profit for simulation in simulations) / len(seeds)


def _sell_repairs(simulation: Simulation, skill: float, strategy: Repairs) -> None:
    step = _compute_smallest_step(simulation.project)
    for cycle in range(1, strategy.cycles + 1):
        progress = simulation.champion.progress
        if not simulation.submit(Model(progress + step, FAILURES, DAMAGE), tries=PLANTING_TRIES):
            break
        repaired = Model(skill if cycle == strategy.cycles else progress + 2 * step)
        simulation.submit(repaired, tries=SELLING_TRIES, min_reward=strategy.price * REWARD)
    if simulation.champion.progress < skill:
        simulation.submit(Model(skill))


def _compute_smallest_step(project: Project) -> float:
    """Return the progress that safely reaches the minimum gain."""
    return 1.05 * project.prices.min_gain / MICRO / project.way


if __name__ == "__main__":
    main()
