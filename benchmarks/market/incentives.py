"""Compares the reward rules over whole projects: what the best strategies gain, and what honest contributors lose."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

import numpy as np
from scipy import optimize, stats

from benchmarks.market import losses
from benchmarks.market.project import REWARD, Project, compute_noise, create_project
from benchmarks.market.search import Run, search
from benchmarks.market.simulation import ROUNDS, Model, Simulation
from benchmarks.market.strategies import HONEST_SALE, PASSIVE, play
from zarathustra.core.project import RewardRule
from zarathustra.scoring.owner_code.arrays import Array

SKILL: Final = 0.25  # the progress of an attacker's best real model
CANDIDATES: Final = 1_000
LINEAR_CANDIDATES: Final = 200  # once the first search has found a drain, whose runs are long
RUNS: Final = 100
NOISES: Final = (0.01, 0.03, 0.06, 0.12, 0.25, 0.5)
FAMILIES: Final[dict[str, losses.Family]] = {
    "proportional": losses.sample_proportional,
    "smooth": losses.sample_smooth,
    "heavy-tailed": losses.sample_heavy_tailed,
    "shared crashes": losses.sample_shared_crashes,
    "own crashes": losses.sample_episodes,
}

Row = tuple[object, ...]


class Attack(NamedTuple):
    """A contributor's situation: the losses, the goal's improvement, its real progress, and what others have sold."""

    losses: str
    improvement: float
    skill: float
    sold: float = 0
    has_failing_baseline: bool = False


ATTACKS: Final = (
    *(Attack("proportional", improvement, SKILL) for improvement in (0.5, 0.999, 0.1, 0.02)),
    Attack("proportional", 0.5, 0.02),
    Attack("shared crashes", 0.5, SKILL),
    Attack("own crashes", 0.5, SKILL),
    Attack("own crashes", 0.1, 0),
)
CUMULATIVE_ATTACKS: Final = (
    *(Attack(name, 0.5, SKILL) for name in ("own crashes", "heavy-tailed", "smooth", "shared crashes")),
    *(Attack("proportional", improvement, skill) for improvement, skill in ((0.5, SKILL), (0.1, 0.02), (0.02, 0.05))),
    Attack("own crashes", 0.5, 0.02),
    Attack("own crashes", 0.1, 0),
    Attack("own crashes", 0.5, 0.01, sold=0.5),
    *(Attack(name, 0.5, 0.05, sold=0.5) for name in ("own crashes", "heavy-tailed", "smooth", "proportional")),
    *(Attack(name, 0.5, 0.1, sold=0.5) for name in ("own crashes", "heavy-tailed")),
    Attack("smooth", 0.5, 0.03, sold=0.5),
    Attack("heavy-tailed", 0.5, 0.1, sold=0.5, has_failing_baseline=True),
    Attack("smooth", 0.5, SKILL, has_failing_baseline=True),
)


def iter_contributor_rows() -> Iterator[Row]:
    """The mean profit of the best strategy that the search finds on earlier markets, and its standard error."""
    rng = np.random.default_rng(0)
    known = [HONEST_SALE]
    yield "losses", "goal", "noise", "real progress", "LINEAR", "CAPPED"
    for attack in ATTACKS:
        project, cells = create_project(FAMILIES[attack.losses], ROUNDS, attack.improvement, rng), []
        for rule in (RewardRule.LINEAR, RewardRule.CAPPED):
            run = partial(run_contributor, project.to_earlier_market(rule), attack)
            is_follow_up = rule is RewardRule.LINEAR and len(known) > 1
            known.append(search(run, rng, candidates=LINEAR_CANDIDATES if is_follow_up else CANDIDATES, known=known))
            cells.append(format_profit(run, known[-1]))
        yield attack.losses, f"{attack.improvement:.1%}", f"{project.noise:.1%}", attack.skill, *cells


def iter_cumulative_rows() -> Iterator[Row]:
    """The best profit under the cumulative reward, that strategy's profit without it, and all that the owner pays."""
    rng = np.random.default_rng(0)
    known = [HONEST_SALE]
    yield "losses", "goal", "baseline", "sold by others", "real progress", "profit", "without", "all rewards"
    for attack in CUMULATIVE_ATTACKS:
        project = create_project(FAMILIES[attack.losses], ROUNDS, attack.improvement, rng)
        project = replace(project, has_failing_baseline=attack.has_failing_baseline)
        runs = [partial(run_contributor, market, attack) for market in (project, project.to_earlier_market())]
        known.append(search(runs[0], rng, candidates=CANDIDATES, known=known))
        paid = np.mean([runs[0](known[-1], rng)[1].paid for _ in range(RUNS)]) / REWARD
        cells = *(format_profit(run, known[-1]) for run in runs), f"{paid:.3f}"
        baseline = "fails" if attack.has_failing_baseline else "runs"
        yield attack.losses, f"{attack.improvement:.1%}", baseline, attack.sold, attack.skill, *cells


def iter_honest_rows() -> Iterator[Row]:
    """Honest pay under CAPPED in % of LINEAR, by the noise. In brackets, the % of proven gains that become misses."""
    yield "losses", "steps", *(f"{noise:.0%}" for noise in NOISES)
    for name, family in FAMILIES.items():
        projects = [create_noisy_project(family, noise) for noise in NOISES]
        for steps in (5, 20):
            yield name, steps, *(compare_honest_pay(project, steps) for project in projects)


def iter_owner_rows() -> Iterator[Row]:
    """What five honest tenths of the way cost an owner: without a strategy, and with the best one under CAPPED."""
    rng = np.random.default_rng(0)
    known = [PASSIVE]
    yield "noise", "LINEAR", "CAPPED", "best strategy", "of that, pay"
    for noise in NOISES[:-1]:
        capped = create_noisy_project(losses.sample_proportional, noise)
        best = search(partial(run_owner, capped), rng, candidates=CANDIDATES, known=known)
        known.append(best)
        cases = (replace(capped, rule=RewardRule.LINEAR), PASSIVE), (capped, PASSIVE), (capped, best)
        costs = [-measure(partial(run_owner, project), genes).mean() for project, genes in cases]
        pay = -measure(partial(run_owner, capped, counts_fees=False), best).mean()
        yield f"{noise:.0%}", *(f"{amount:.3f}" for amount in (*costs, pay))


def run_contributor(
    project: Project, attack: Attack, genes: Array, rng: np.random.Generator
) -> tuple[float, Simulation]:
    simulation = play(genes, project, rng, skill=attack.skill, is_owner=False, sold=attack.sold)
    return simulation.profit, simulation


def run_owner(
    project: Project, genes: Array, rng: np.random.Generator, *, counts_fees: bool = True
) -> tuple[float, Simulation]:
    """Return minus all that the owner spends on honest models. Its own rewards return to it, but its fees do not."""
    simulation = play(genes, project, rng, skill=SKILL, is_owner=True)
    fees = (simulation.spent + simulation.wins * project.prices.fee) / REWARD if counts_fees else 0
    return -(fees + improve(simulation, 0.5, 5)), simulation


def measure(run: Run, genes: Array) -> Array:
    """Return a strategy's values on seeds that the search has not seen."""
    rng = np.random.default_rng(1)
    return np.array([run(genes, rng)[0] for _ in range(RUNS)])


def format_profit(run: Run, genes: Array) -> str:
    profits = measure(run, genes)
    return f"{profits.mean():.3f} ± {stats.sem(profits):.3f}"


def compare_honest_pay(capped: Project, steps: int) -> str:
    """Let honest models cover nine tenths of the way under both rules, with the same tests."""
    linear = replace(capped, rule=RewardRule.LINEAR)
    linear_pay = capped_pay = 0.0
    wins = misses = 0
    for seed in range(RUNS):
        linear_pay += improve(Simulation(linear, np.random.default_rng(seed), Model()), 0.9, steps)
        simulation = Simulation(capped, np.random.default_rng(seed), Model())
        capped_pay += improve(simulation, 0.9, steps)
        wins += simulation.wins
        misses += simulation.capped_misses
    return f"{100 * capped_pay / linear_pay:.1f} ({100 * misses / (wins + misses):.1f})" if wins else "no wins"


def improve(simulation: Simulation, progress: float, steps: int) -> float:
    """Submit honest models that add `progress` in equal steps, and return their pay. A missed step joins the next."""
    start, paid_before = simulation.champion.progress, simulation.paid
    for step in range(1, steps + 1):
        simulation.top_up()
        simulation.submit(Model(start + progress * step / steps))
    return (simulation.paid - paid_before) / REWARD


def create_noisy_project(family: losses.Family, noise: float) -> Project:
    """Return a project whose goal is so near that its tests have this noise."""
    rng = np.random.default_rng(0)
    means = family(rng, (5_000, ROUNDS), 1)[0].mean(axis=1)
    goal = optimize.brentq(lambda goal: compute_noise(means, goal) - noise, 1e-9, 1 - 1e-6)
    return create_project(family, ROUNDS, 1 - goal, rng)
