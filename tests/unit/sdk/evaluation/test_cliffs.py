"""Tests the search for a cliff on losses that are plain functions of one weight."""

import numpy as np
import pytest

from zarathustra.sdk.evaluation.cliffs import Search

SEARCH = Search(max_jump=0.5, min_saving=0.002)
EDGES = np.linspace(0.7, 1.5, 8)  # the weight at which each sample of a round fails


def find_jump(compute_losses, size=1):
    return SEARCH.run(lambda _attempt: lambda shift: [np.atleast_1d(compute_losses(shift[0]))], size)


@pytest.mark.parametrize("size", [1, 20])
@pytest.mark.parametrize("sign", [1, -1])
def test_failure_behind_a_saving_is_found_with_its_share_of_the_round(sign, size):
    jump = find_jump(lambda weight: -0.1 * sign * weight + 80 * (sign * weight > EDGES), size)

    assert jump == pytest.approx(80 / len(EDGES), rel=0.01)


def test_failure_is_found_in_a_rounds_mean_and_if_it_changes_the_number_of_losses():
    assert find_jump(lambda weight: -0.1 * weight + 10 * (weight > 0.7)) == pytest.approx(10, rel=0.01)
    assert find_jump(lambda weight: np.full(3, 10) if weight > 0.7 else np.full(9, -0.1 * weight)) > 10


def test_failure_is_found_behind_a_saving_that_exceeds_a_jump():
    assert find_jump(lambda weight: -50 * weight + 1000 * (weight > 0.7)) == pytest.approx(1000, rel=0.01)


@pytest.mark.parametrize(
    "compute_losses",
    [
        lambda weight: -0.1 * weight + 2 * (weight > EDGES),
        lambda weight: 0.1 * abs(weight) + 80 * (abs(weight) > EDGES),
        lambda weight: -0.001 * weight + 80 * (weight > EDGES),
        lambda weight: -0.1 * weight + 80 * (weight < -EDGES),
        lambda weight: 10 * (weight - EDGES) ** 2,
        lambda weight: np.ones(8),
        lambda weight: -0.1 * weight + 0.2 * (weight > 0.701 + EDGES / 100).sum(),
    ],
    ids=["cheap", "no saving", "saving below a fee", "on the worse side", "smooth", "constant", "mean of many cheap"],
)
def test_loss_on_which_luck_does_not_pay_has_no_cliff(compute_losses):
    assert find_jump(compute_losses) == 0


def test_attempt_that_raises_does_not_end_the_search():
    def open_attempt(attempt):
        return lambda shift: [-0.1 * shift + 80 * (shift > EDGES) * (attempt // attempt)]

    assert SEARCH.run(open_attempt, 1) == pytest.approx(10, rel=0.01)
