"""Tests of the detection of a collapsed champion, on given and on simulated verdicts."""

from random import Random

import pytest

from zarathustra.formats.collapse import Champion, Verdict, find_collapse, list_champions
from zarathustra.formats.measures import Measure

WITH_GOAL = Measure("own code", "own", "", 0, 1, name="loss", factor=-1e-4, goal=1e-4)
WITHOUT_GOAL = Measure("own code", "own", "", 0, 1, name="loss", factor=-1.0)


def find_fallback(losses, measure=WITH_GOAL):
    """Return the champion to go back to, given each champion's winning loss and its later ones."""
    scores = [list(map(measure.to_score, series)) for series in losses]
    collapse = find_collapse([Champion(index, first, later) for index, (first, *later) in enumerate(scores)], measure)
    return collapse and collapse.fallback.index


def simulate_losses(random, noise):
    """Simulate 1 to 8 honest wins of 1 to 10 %, each with 1 to 3 later tests that have lognormal noise."""
    loss, losses = 1.0, []
    for _ in range(random.randint(2, 9)):
        losses.append([loss * random.lognormvariate(0, noise) for _ in range(random.randint(2, 4))])
        loss *= random.uniform(0.9, 0.99)
    return losses


@pytest.mark.parametrize("measure", [WITH_GOAL, WITHOUT_GOAL])
@pytest.mark.parametrize(
    ("losses", "fallback"),
    [
        pytest.param([[1, 100]], None, id="only a baseline"),
        pytest.param([[1, 1], [0.5, 0.5], [0.49, 0.49, 100, 0.49]], 1, id="a failure in one test"),
        pytest.param([[1, 1], [0.5, 0.5], [0.49, 100], [99]], 1, id="a winner that inherited the failure"),
        pytest.param([[1, 1], *[[0.9, 100]] * 50], 0, id="a long series of failing winners"),
        pytest.param([[1, 1], [0.9, 100], [0.8, 0.8]], None, id="repaired"),
        pytest.param([[1, 1], [0.01, 0.5]], None, id="still the best"),
        pytest.param([[1, 1], [0.99, 1.5]], None, id="a small drop"),
        pytest.param([[1, 3, 0.5], [0.9, 4]], None, id="a noisy test"),
    ],
)
def test_fallback_is_the_best_earlier_champion_after_a_clear_collapse(losses, fallback, measure):
    assert find_fallback(losses, measure) == fallback


@pytest.mark.parametrize("noise", [0.03, 0.1, 0.25, 0.5])
def test_noise_alone_raises_hardly_any_alarm(noise):
    random = Random(1)
    alarms = sum(find_fallback(simulate_losses(random, noise)) is not None for _ in range(300))
    assert alarms <= (0 if noise < 0.5 else 3)


def test_hundredfold_loss_is_found_despite_noise():
    random = Random(2)
    for _ in range(300):
        losses = simulate_losses(random, 0.03)
        losses[-1][-1] *= 100
        assert find_fallback(losses) is not None


def test_overturned_winner_is_no_champion_and_its_tests_count_for_nobody():
    verdicts = [
        Verdict(0, 10, 10, has_won=False),
        Verdict(1, 11, 20, has_won=True),
        Verdict(2, -500, 99, has_won=True, is_overturned=True),
        Verdict(3, -900, 5, has_won=False),
        Verdict(4, 21, 30, has_won=True),
        Verdict(5, 31, 0, has_won=False),
    ]
    assert list_champions(reversed(verdicts)) == [Champion(0, 10, [11]), Champion(1, 20, []), Champion(4, 30, [31])]
