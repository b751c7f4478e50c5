"""Measures the incentives of a project with a goal: false promotions, power, lost bonds, luck, slicing and cycling.

    python -m benchmarks.market

Each project has a reward of 1 ETH, a baseline with a mean loss of 1, and the terms that creation derives. Profits are
net of fees, lost bonds and gas. The peer is Student's t-test at 0.1 % on the same rounds, without a clip.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from itertools import product
from typing import Final, NamedTuple

import numpy as np
from scipy import stats

from zarathustra.core.statistics.worst_half import compute_proven_gain, get_batching, pool_scores
from zarathustra.core.types import Wei
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.continuous.prices import Prices, derive_prices
from zarathustra.sdk.evaluation.lucky_wins import find_leads

REWARD: Final = Wei(10**18)
COST: Final = Wei(21 * 10**14)  # the default fee of a small project
GAS: Final = 26 * 10**13  # for one submission at about 1 gwei
ROUNDS: Final = (16, 32, 128)
IMPROVEMENTS: Final = (0.01, 0.1, 0.5, 0.999)  # of the goal over the baseline
RARE_TASKS, TASKS, PRICED_TASKS = 20_000, 1_000, 40

Shape = tuple[int, ...]
# Samples the rounds' means of a champion whose true mean is 1, and of a challenger with the given true mean.
Family = Callable[[np.random.Generator, Shape, float], tuple[Array, Array]]


def sample_smooth(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """2,048 squared errors, with a correlation of 0.8 between the models' errors."""
    shared = rng.normal(1, 0.025, shape)
    return shared * rng.normal(1, 0.019, shape), mean * shared * rng.normal(1, 0.019, shape)


def sample_heavy_tailed(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """512 independent Pareto losses of shape 2.5."""
    return rng.choice(build_pareto_means(), shape), mean * rng.choice(build_pareto_means(), shape)


def sample_mistakes(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """2,048 answers, of which the champion gets a fifth wrong. The models share four in five mistakes."""
    expected, overlap = 0.2 * 2048, 0.8 * min(mean, 1)
    shared, old, new = (rng.poisson(expected * share, shape) for share in (overlap, 1 - overlap, mean - overlap))
    return (shared + old) / expected, (shared + new) / expected


def sample_episodes(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """Ten episodes. Each model crashes in one of 200, which makes up a tenth of its loss."""
    old, new = rng.normal(0.9, 0.08, shape) + 2 * rng.binomial(10, 0.005, (2, *shape))
    return old, mean * new


def sample_reckless(rng: np.random.Generator, shape: Shape, mean: float) -> tuple[Array, Array]:
    """The same episodes, but only the challenger crashes."""
    usual = rng.normal(1, 0.09, shape)
    return usual, mean * (0.9 * usual + 2 * rng.binomial(10, 0.005, shape))


@cache
def build_pareto_means() -> Array:
    means: Array = np.random.default_rng(0).pareto(2.5, (20_000, 512)).mean(axis=1)
    return means / float(means.mean())


FAMILIES: Final[dict[str, Family]] = {
    "smooth": sample_smooth,
    "heavy-tailed": sample_heavy_tailed,
    "0/1": sample_mistakes,
    "episodic": sample_episodes,
    "reckless": sample_reckless,
}


class Settlement(NamedTuple):
    """The shares of tasks that were won and that cost the bond, and the contributor's mean profit in ETH."""

    won: float
    lost: float
    profit: float


@dataclass(frozen=True)
class Project:
    goal: float
    rounds: int
    prices: Prices

    def settle(self, champion: Array, challenger: Array) -> Settlement:
        """Settle tasks, given as rows of the rounds' mean losses."""
        old, new, prices = to_scores(champion, self.goal), to_scores(challenger, self.goal), self.prices
        (gains, win_weight), (deficits, loss_weight) = sample_gains(old, new), sample_gains(new, old)
        rewards = [min(REWARD, prices.rate * gain) for gain in gains if gain >= prices.min_gain]
        won = win_weight * len(rewards)
        lost = loss_weight * sum(deficit > prices.worse_tolerance for deficit in deficits)
        costs = (1 - won - lost) * prices.fee + lost * prices.bond + GAS
        return Settlement(won, lost, (win_weight * sum(rewards) - costs) / REWARD)


def create_project(family: Family, rounds: int, improvement: float, rng: np.random.Generator) -> Project:
    goal, trial = 1 - improvement, family(rng, (16,), 1)[0]
    scores = to_scores(trial / trial.mean(), goal)[0].tolist()
    full_gain = to_scores(np.array(goal), goal).item() - pool_scores(scores)
    return Project(goal, rounds, derive_prices(REWARD, COST, full_gain, scores, rounds))


def to_scores(losses: Array, goal: float) -> Array:
    return np.atleast_2d(np.rint(-1e6 * np.arcsinh(losses / goal))).astype(np.int64)


def sample_gains(old: Array, new: Array) -> tuple[list[int], float]:
    """Return some of the positive proven gains, and the share of all tasks for which each of them stands."""
    leads = find_leads(old, new)
    gains: list[int] = [compute_proven_gain(old[task].tolist(), new[task].tolist()) for task in leads[:PRICED_TASKS]]
    return gains, len(leads) / len(old) / max(1, len(gains))


def measure_verdicts(project: Project, family: Family, rng: np.random.Generator) -> list[str]:
    pairs = {mean: family(rng, (TASKS, project.rounds), mean) for mean in (2, 1.05, 0.98, 0.9, 0.5)}
    pairs[1] = family(rng, (RARE_TASKS, project.rounds), 1)
    found = {mean: project.settle(*pair) for mean, pair in pairs.items()}
    peer = {
        mean: np.mean(stats.ttest_rel(*pair, axis=1, alternative="greater").pvalue < 1e-3)
        for mean, pair in pairs.items()
    }
    return [
        *(f"{100 * found[mean].won:.3g} ({100 * peer[mean]:.3g})" for mean in (1.05, 1, 0.98, 0.9, 0.5)),
        *(f"{100 * found[mean].lost:.3g}" for mean in (0.98, 2)),
        f"{found[1].profit * REWARD / project.prices.fee:+.2f}",
    ]


def measure_slicing(project: Project, slices: int, rng: np.random.Generator) -> float:
    """Return the mean profit from reaching the goal in equal ratios. A missed slice joins the next.

    The models' errors are proportional, so that no slice is lost to noise. This is the best case for slicing.
    """
    profit, repeats = 0.0, max(1, 30 // slices)
    for _ in range(repeats):
        champion = 1.0
        for challenger in np.geomspace(1, project.goal, slices + 1)[1:]:
            noise = rng.normal(1, 0.031, project.rounds)
            found = project.settle(champion * noise, challenger * noise)
            profit += found.profit
            champion = challenger if found.won else champion
    return profit / repeats


def measure_swapping(project: Project) -> float:
    """Return the best profit from swapping a steady model and one that is usually better, but fails on some batches."""
    batches, size, _ = get_batching(project.rounds)
    counts, steady, profits = np.arange(batches + 1), np.ones(project.rounds), []
    chances = stats.binom.pmf(counts, batches, np.linspace(0.02, 0.98, 49)[:, None])
    for lead, failure in product((0.1, 0.5, 0.999), (1.1, 1.5, 1.9, 2.1, 2.5, 3, 4, 8, 15, 1e6)):
        risky = [1 - lead + lead * failure * (np.arange(project.rounds) < count * size) for count in counts]
        planted = chances @ np.array([project.settle(steady, losses) for losses in risky])
        repaired = chances @ np.array([project.settle(losses, steady) for losses in risky])
        with np.errstate(divide="ignore"):  # each move is repeated until it wins
            profits.append(np.max(sum(profit / won for won, _, profit in (planted.T, repaired.T))))
    return float(max(profits))


def measure_long_cycle(project: Project, rng: np.random.Generator) -> float:
    """Return the profit from planting many rare failures, one with each slice of a gain, and repairing them at once.

    The contributor can reach the goal, or half the loss if that is nearer, and ends with its first model.
    """
    batches, size, _ = get_batching(project.rounds)
    lead, steps, profit = min(1 - project.goal, 0.5), 2 * batches, 0.0
    failure, shape = 4 * lead * size, (200, project.rounds)
    for planted in range(steps + 1):
        champion = 1 - lead * planted / steps + failure * rng.poisson(planted / project.rounds, shape)
        challenger = champion - lead / steps + failure * rng.poisson(1 / project.rounds, shape)
        found = project.settle(champion, challenger if planted < steps else np.ones(shape))
        if not found.won:
            return float("nan")  # the slices are below the minimum gain
        profit += found.profit / found.won
    return profit


def print_row(*cells: object) -> None:
    print("".join(f"{cell!s:>15}" for cell in cells), flush=True)


def main() -> None:
    rng = np.random.default_rng(0)
    print("Promotions and lost bonds in %, by the challenger's true loss (t-test in brackets); luck in fees per try")
    print_row("losses", "rounds", "goal", "won: 1.05", 1, 0.98, 0.9, 0.5, "lost: 0.98", 2, "luck")
    for (name, family), rounds, improvement in product(FAMILIES.items(), ROUNDS, IMPROVEMENTS):
        project = create_project(family, rounds, improvement, rng)
        print_row(name, rounds, f"{improvement:.1%}", *measure_verdicts(project, family, rng))

    print("\nProfits in ETH, with smooth losses")
    print_row("rounds", "goal", "slices: 1", 10, 100, "swapping", "long cycle", "10th / 1st")
    for rounds, improvement in product(ROUNDS, IMPROVEMENTS):
        project = create_project(sample_smooth, rounds, improvement, rng)
        profits = [measure_slicing(project, slices, rng) for slices in (1, 10, 100)]
        profits += [measure_swapping(project), measure_long_cycle(project, rng)]
        old, new = sample_smooth(rng, (TASKS, rounds), 0.5)
        ratio = project.settle(old / 512, new / 512).profit / project.settle(old, new).profit
        tenth = f"{ratio:.0%}" if project.goal < 1 / 512 else ""
        print_row(
            rounds,
            f"{improvement:.1%}",
            *("fails" if np.isnan(profit) else f"{profit:+.3f}" for profit in profits),
            tenth,
        )


if __name__ == "__main__":
    main()
