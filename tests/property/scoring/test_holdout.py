"""Property tests for the jackknife blocks and pseudo-values of any hidden test set."""

from fractions import Fraction

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st

from zarathustra.core.promotion import mean_score
from zarathustra.formats.evaluators.holdout import BLOCKS, split_blocks
from zarathustra.scoring.holdout import OUT_OF_RANGE, compute_lower_bound, compute_pseudo_values

ROWS = st.integers(BLOCKS, 700)
SEEDS = st.integers(0, 2**32)
REGRESSION = st.sampled_from(["mse", "rmse", "mae", "r2"])


@given(st.integers(BLOCKS, 5000))
def test_split_blocks_puts_each_row_in_exactly_one_block(rows: int) -> None:
    found = [(row, number) for number, block in enumerate(split_blocks(rows)) for row in range(rows)[block]]
    assert found == [(row, row * BLOCKS // rows) for row in range(rows)]


@settings(max_examples=50)
@given(ROWS, SEEDS)
def test_mean_of_the_pseudo_values_equals_the_score_exactly(rows: int, seed: int) -> None:
    outputs, labels = np.random.default_rng(seed).integers(0, 2, (2, rows, 1)).astype(float)
    correct = Fraction(int((outputs == labels).sum()), rows)
    assert sum(compute_pseudo_values("accuracy", outputs, labels)) == BLOCKS * round(correct * 10**6)


@settings(max_examples=50)
@given(ROWS, SEEDS, st.sampled_from(["mse", "rmse", "mae"]))
def test_pseudo_values_are_independent_of_row_order_within_blocks(rows: int, seed: int, metric: str) -> None:
    random = np.random.default_rng(seed)
    outputs, targets = random.standard_normal((2, rows, 1))
    order = np.concatenate([random.permutation(np.arange(rows)[block]) for block in split_blocks(rows)])
    shuffled = compute_pseudo_values(metric, outputs[order], targets[order])
    assert shuffled == compute_pseudo_values(metric, outputs, targets)


@settings(max_examples=100)
@given(ROWS, SEEDS, REGRESSION, st.floats(allow_nan=False, allow_infinity=False))
def test_one_output_of_any_magnitude_never_makes_the_bound_overstate_the_gain(
    rows: int, seed: int, metric: str, outlier: float
) -> None:
    targets, noise = np.random.default_rng(seed).standard_normal((2, rows, 1))
    outputs = targets.copy()
    outputs[seed % rows] = outlier
    baseline, challenger = (compute_pseudo_values(metric, one, targets) for one in (targets + noise, outputs))
    bound = compute_lower_bound(baseline, challenger)
    assert bound <= mean_score(challenger) - mean_score(baseline)
    assert bound < 0 or (challenger != OUT_OF_RANGE and abs(outlier) < 10_000)
    assert compute_lower_bound(baseline, baseline) == 0
