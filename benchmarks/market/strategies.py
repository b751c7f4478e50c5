"""The strategies that the search explores, encoded as genes between 0 and 1.

A strategy repeats three phases of submissions. Each submission can sell a slice of a real gain or give progress back,
add, shrink or repair rare failures, be retried, and have a price that turns a small reward into a miss. An owner can
also plant failures in its baseline, and publish it several times.
"""

from dataclasses import dataclass
from typing import Final

import numpy as np

from benchmarks.market.project import REWARD, Project
from benchmarks.market.simulation import ROUNDS, Model, Simulation
from zarathustra.core.statistics.worst_half import MICRO
from zarathustra.scoring.owner_code.arrays import Array

GENES: Final = (4, 9)  # a row for the whole strategy, and one for each phase
PASSIVE: Final = np.zeros(GENES)
HONEST_SALE: Final = np.zeros(GENES)
HONEST_SALE[1, 0] = 0.2  # one submission of the best real model
HONEST_TRIES: Final = 100
MAX_FAILURES: Final = 8 * ROUNDS  # beyond this, they are just part of the ordinary loss


@dataclass(frozen=True)
class Phase:
    """A series of submissions, each of which changes the champion in the same way. It ends if one cannot win."""

    steps: int
    slice_size: float  # in minimum gains; with 0, the model jumps to `setback` behind the best real model
    setback: float
    new_failures: float
    damage: float  # of the first failures
    kept_damage: float  # the share that remains after a step; 0 repairs the failures
    kept_failures: float
    min_reward: float
    tries: int

    def play(self, simulation: Simulation, skill: float) -> None:
        for _ in range(self.steps):
            challenger = self._build_challenger(simulation.champion, simulation.project, skill)
            if not simulation.submit(challenger, tries=self.tries, min_reward=self.min_reward):
                return

    def _build_challenger(self, champion: Model, project: Project, skill: float) -> Model:
        step = self.slice_size * project.prices.min_gain / MICRO / project.way
        progress = min(skill, champion.progress + step) if step else skill - self.setback
        failures, damage = champion.failures * self.kept_failures, champion.damage * self.kept_damage
        if not (failures and damage):
            return Model(progress, self.new_failures, self.damage)
        return Model(progress, min(MAX_FAILURES, failures + self.new_failures), damage)


def play(
    genes: Array, project: Project, rng: np.random.Generator, *, skill: float, is_owner: bool, sold: float = 0
) -> Simulation:
    """Publish a project, and follow a strategy.

    An honest seller first sells the progress `sold`, to which the player's best real model adds `skill`.
    """
    (cycles, failures, damage, publications, *_), *phases = genes.tolist()
    if is_owner:
        baseline = Model(0, scale(failures, 0.1, 40, off=0.3), scale_damage(damage))
        simulation = Simulation(project, rng, baseline, publications=round(scale(publications, 1, 20)))
    else:
        simulation = Simulation(project, rng, Model())
    if sold:
        simulation.submit(Model(sold), tries=HONEST_TRIES)
        simulation.forget_income()
    for phase in list(map(decode_phase, phases)) * max(1, round(scale(cycles, 1, 8, off=0.6))):
        phase.play(simulation, sold + skill)
    return simulation


def decode_phase(genes: list[float]) -> Phase:
    steps, slice_size, setback, new_failures, damage, kept_damage, lost_failures, min_reward, tries = genes
    return Phase(
        steps=round(scale(steps, 1, 120, off=0.15)),
        slice_size=scale(slice_size, 1, 100, off=0.3),
        setback=scale(setback, 0.003, 3, off=0.5),
        new_failures=scale(new_failures, 0.1, 20, off=0.3),
        damage=scale_damage(damage),
        kept_damage=scale(kept_damage, 0.1, 1, off=0.25),
        kept_failures=1 - scale(lost_failures, 0.02, 1, off=0.7),
        min_reward=REWARD * scale(min_reward, 0.002, 1, off=0.7),
        tries=round(scale(tries, 1, 100)),
    )


def scale_damage(gene: float) -> float:
    """Return a failure's loss. Half of all genes give a moderate one, and the largest is the square of a float32."""
    return scale(gene, 100, 1e70, off=0.5) or scale(2 * gene, 1e-3, 100)


def scale(gene: float, low: float, high: float, *, off: float = 0.0) -> float:
    """Return 0 for a gene below `off`, and otherwise a value from `low` to `high` on a logarithmic scale."""
    return 0.0 if gene < off else float(low * (high / low) ** ((gene - off) / (1 - off)))
