"""Single tasks against the baseline: false promotions, power, lost bonds and luck.

The peer is Student's t-test at 0.1 % on the same rounds, without a clip.
"""

from collections.abc import Iterator
from itertools import product
from typing import Final, NamedTuple

import numpy as np
from scipy import stats

from benchmarks.market import losses
from benchmarks.market.project import GAS, REWARD, Project, create_project, to_scores
from zarathustra.core.rewards import compute_reward
from zarathustra.core.statistics.worst_half import compute_proven_gain
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.evaluation.lucky_wins import find_leads, to_losses

ROUNDS: Final = (16, 32, 128)
IMPROVEMENTS: Final = (0.01, 0.1, 0.5, 0.999)  # of the goal over the baseline
RARE_TASKS, TASKS, PRICED_TASKS = 20_000, 1_000, 40
FAMILIES: Final[dict[str, losses.Family]] = {
    "smooth": losses.sample_smooth,
    "heavy-tailed": losses.sample_heavy_tailed,
    "0/1": losses.sample_mistakes,
    "episodic": losses.sample_episodes,
    "reckless": losses.sample_reckless,
}


class Settlement(NamedTuple):
    """The shares of tasks that were won and that cost the bond, and the contributor's mean profit in ETH."""

    won: float
    lost: float
    profit: float


def iter_rows() -> Iterator[tuple[object, ...]]:
    """Promotions and lost bonds in %, by the challenger's true loss (t-test in brackets); luck in fees per try."""
    rng = np.random.default_rng(0)
    yield "losses", "rounds", "goal", "won: 1.05", 1, 0.98, 0.9, 0.5, "lost: 0.98", 2, "luck"
    for (name, family), rounds, improvement in product(FAMILIES.items(), ROUNDS, IMPROVEMENTS):
        project = create_project(family, rounds, improvement, rng)
        yield name, rounds, f"{improvement:.1%}", *measure_verdicts(project, rng)

    project = create_project(losses.sample_smooth, 32, 0.999, rng)
    old, new, _ = losses.sample_smooth(rng, (TASKS, project.rounds), 0.5)
    first, tenth = settle(project, old, new), settle(project, old / 512, new / 512)
    yield (f"The tenth halving of a smooth loss earns {tenth.profit / first.profit:.0%} as much as the first.",)


def measure_verdicts(project: Project, rng: np.random.Generator) -> list[str]:
    pairs = {mean: project.family(rng, (TASKS, project.rounds), mean)[:2] for mean in (2, 1.05, 0.98, 0.9, 0.5)}
    pairs[1] = project.family(rng, (RARE_TASKS, project.rounds), 1)[:2]
    found = {mean: settle(project, *pair) for mean, pair in pairs.items()}
    peer = {
        mean: np.mean(stats.ttest_rel(*pair, axis=1, alternative="greater").pvalue < 1e-3)
        for mean, pair in pairs.items()
    }
    return [
        *(f"{100 * found[mean].won:.3g} ({100 * peer[mean]:.3g})" for mean in (1.05, 1, 0.98, 0.9, 0.5)),
        *(f"{100 * found[mean].lost:.3g}" for mean in (0.98, 2)),
        f"{found[1].profit * REWARD / project.prices.fee:+.2f}",
    ]


def settle(project: Project, champion: Array, challenger: Array) -> Settlement:
    """Settle tasks, given as rows of the rounds' mean losses."""
    old, new, prices = to_scores(champion, project.goal), to_scores(challenger, project.goal), project.prices
    (gains, win_weight), (deficits, loss_weight) = sample_gains(old, new), sample_gains(new, old)
    rewards = [compute_reward(project.schedule, gain) for gain in gains if gain >= prices.min_gain]
    won = win_weight * len(rewards)
    lost = loss_weight * sum(deficit > prices.worse_tolerance for deficit in deficits)
    costs = (1 - won - lost) * prices.fee + lost * prices.bond + GAS
    return Settlement(won, lost, (win_weight * sum(rewards) - costs) / REWARD)


def sample_gains(old: Array, new: Array) -> tuple[list[int], float]:
    """Return some of the positive proven gains, and the share of all tasks for which each of them stands."""
    leads = find_leads(to_losses(old), to_losses(new))
    gains: list[int] = [compute_proven_gain(old[task].tolist(), new[task].tolist()) for task in leads[:PRICED_TASKS]]
    return gains, len(leads) / len(old) / max(1, len(gains))
