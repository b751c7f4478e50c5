"""An evolutionary search for the strategy with the highest mean value (MAP-Elites).

Planting failures loses money until there are enough to sell their repair. The search therefore keeps the best strategy
for each number of failures and each level of pay, so that such detours survive.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import numpy as np

from benchmarks.market.project import REWARD
from benchmarks.market.simulation import Simulation
from benchmarks.market.strategies import GENES
from zarathustra.scoring.owner_code.arrays import Array

RANDOM_SHARE: Final = 0.2  # of the candidates; the others are mutations
RUNS: Final = 4  # for a candidate whose first run sets a record
FINALISTS: Final = 4
FINAL_RUNS: Final = 25

Run = Callable[[Array, np.random.Generator], tuple[float, Simulation]]  # plays a strategy once, and returns its value


class Elite(NamedTuple):
    value: float
    genes: Array


def search(run: Run, rng: np.random.Generator, *, candidates: int, known: Sequence[Array] = ()) -> Array:
    """Return the best strategy that the search finds from random starts and the `known` strategies.

    The first known strategy always reaches the final comparison, so lucky ones cannot crowd it out.
    """
    elites: dict[tuple[int, int], Elite] = {}

    def measure(genes: Array, runs: int) -> float:
        return sum(run(genes, rng)[0] for _ in range(runs)) / runs

    def consider(genes: Array) -> None:
        value, simulation = run(genes, rng)
        niche = int(2 * simulation.most_failures**0.5), int(5 * simulation.paid / REWARD)
        record = elites[niche].value if niche in elites else -np.inf
        if value > record and (mean := measure(genes, RUNS)) > record:
            elites[niche] = Elite(mean, genes)

    def rank() -> list[Array]:
        return [elite.genes for elite in sorted(elites.values(), key=lambda elite: -elite.value)]

    starts = round(RANDOM_SHARE * candidates)
    for genes in (*known, *rng.random((starts, *GENES))):
        consider(genes)
    for _ in range(candidates - starts):
        consider(mutate(rank(), rng))
    return max([*rank()[:FINALISTS], *known[:1]], key=lambda genes: measure(genes, FINAL_RUNS))


def mutate(ranked: Sequence[Array], rng: np.random.Generator) -> Array:
    """Change a few genes of a strategy, and sometimes take a phase from another. Better ones are chosen more often."""
    genes, other = (ranked[int(len(ranked) * rng.random() ** 2)].copy() for _ in range(2))
    if rng.random() < 0.25:
        target, source = rng.integers(1, len(genes), size=2)
        genes[target] = other[source]
    changes = rng.normal(0, rng.choice([0.05, 0.2, 0.5]), GENES)
    mutated: Array = np.where(rng.random(GENES) < 0.15, genes + changes, genes).clip(0, 1)
    return mutated
