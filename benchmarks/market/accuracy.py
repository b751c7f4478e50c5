"""Checks the simulation's fast estimate of the proven gain against the operators' code."""

from collections.abc import Iterator
from typing import Final

import numpy as np

from benchmarks.market.project import to_scores
from benchmarks.market.simulation import BASELINE_BATCHES, HALF, ROUNDS, estimate_proven_gain
from zarathustra.core.statistics.worst_half import compute_proven_gain

TESTS: Final = 300
ROUNDING: Final = 2  # millionths; operators round each score


def iter_rows() -> Iterator[tuple[object, ...]]:
    """The simulation's proven gain against the operators', on random tests with failures of all sizes."""
    rng = np.random.default_rng(0)
    exact, estimated = np.transpose(
        [compare_gains(rng, deciding) for deciding in (HALF, BASELINE_BATCHES) * (TESTS // 2)]
    )
    errors = estimated - exact
    assert errors.min() >= -ROUNDING, "the simulation pays attackers too little"
    yield "tests", "with a gain", "equal", "worst error"
    yield TESTS, np.sum(exact > 0), np.sum(errors <= ROUNDING), f"{np.max(errors / exact.clip(1)):.2%}"


def compare_gains(rng: np.random.Generator, deciding: int) -> tuple[int, int]:
    usual = 10 ** rng.uniform(0, 3) * rng.lognormal(0, 0.1, ROUNDS)
    failures = 10 ** rng.uniform(-1, 30) * rng.poisson(rng.uniform(0, 1.5), ROUNDS)
    test = np.stack([usual + failures, usual * rng.lognormal(-0.1, 0.05, ROUNDS) + failures * rng.random()])
    champion, challenger = to_scores(test, 1).tolist()
    return compute_proven_gain(champion, challenger, deciding=deciding), estimate_proven_gain(test, deciding)
