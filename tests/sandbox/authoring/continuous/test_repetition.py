"""Tests that a round repeats a small `evaluate`, without changing the owner's metric or the room for long episodes."""

from itertools import product

import numpy as np
import pytest

from tests.kit.owned_projects import OwnedProject, build_linear
from zarathustra.authoring.continuous.repetition import repeat
from zarathustra.core.outcomes import Outcome
from zarathustra.formats.score_scale import find_score_scale

# The second weight saves 0.1, but crashes in one flight of 512, which costs 0.2 on average.
FLIGHTS = """
import numpy as np
CALLS = 1

def evaluate(model, rng):
    error, risk = model(np.eye(2))[:, 0]
    return abs(error) * rng.uniform(0.99, 1.01, 8) - 0.1 * risk + 102.4 * (rng.random(8) < risk / 512)
"""
BALANCE = """
def evaluate(model, rng):
    state, steps = rng.uniform(0.3, 0.4, (64, 1)), 0
    while abs(state).max() < 1 and steps < 100:
        state, steps = 2 * state + model(state), steps + 1
    return steps
"""
STATEFUL = """
DAYS = {days}

def evaluate(model, rng):
    x = rng.uniform(0.5, 1, (128, 1))
    return abs(model(x) - x) / x * DAYS.pop()
"""


def create(folder, source, baseline, **options):
    project = OwnedProject(folder, source, baseline, may_repeat=True, **options)
    return project, find_score_scale(project.files.evaluator).repeats


def test_model_with_a_rare_crash_misses_and_a_better_one_is_paid(tmp_path):
    project, repeats = create(tmp_path, FLIGHTS, build_linear(1, 0), goal=0.1, best=0)

    bold, better = project.submit(build_linear(1, 1), build_linear(0.5, 0), is_sandboxed=False)

    assert repeats == project.files.spec.python_evaluator.calls == 128
    assert "1 of 32,768 samples" in project.draft.notes["failures"]
    assert bold.outcome is not Outcome.IMPROVED
    assert bold.value == pytest.approx(1.1, abs=0.06)
    assert (better.outcome, better.value) == (Outcome.IMPROVED, pytest.approx(0.5, rel=1e-3))


def test_model_with_far_longer_episodes_gets_fewer_repetitions_and_stays_valid(tmp_path):
    project, repeats = create(tmp_path, f"CALLS = 100\n{BALANCE}", build_linear(0), goal=99, best=100)

    (verdict,) = project.submit(build_linear(-2))

    assert repeats == 16
    assert project.files.spec.python_evaluator.calls == 2 * 16 * 2 + 100
    assert (verdict.outcome, verdict.value) == (Outcome.IMPROVED, pytest.approx(100))


def test_goal_with_few_errors_gets_the_samples_that_it_needs(tmp_path):
    source = "def evaluate(model, rng):\n    x = rng.normal(size=(1024, 2))\n    return model(x)[:, 0] * x[:, 0] > 0"

    project, repeats = create(tmp_path, source, build_linear(1, 1), goal=0.998, best=1)

    assert repeats == 4  # for eight errors in a round
    assert "errors" not in " ".join(project.draft.warnings)


@pytest.mark.parametrize("days", ["[1]", "[*range(9, 0, -1)]"], ids=["used up", "drifting"])
def test_evaluate_that_keeps_state_is_not_repeated(tmp_path, days):
    project, repeats = create(tmp_path, STATEFUL.format(days=days), build_linear(0), goal=0.1, best=0)

    assert (repeats, project.draft.operator_score) == (1, pytest.approx(1, rel=1e-5))


@pytest.mark.parametrize("max_calls", [3, 6, 11, 40])
def test_stopping_early_does_not_bias_the_mean(max_calls):
    def play(lengths):
        episodes = iter(lengths)
        return np.mean(repeat(lambda model: len([model() for _ in range(next(episodes))]), int, 4, max_calls))

    assert np.mean([play(lengths) for lengths in product((1, 2, 9), repeat=4)]) == pytest.approx(4)
