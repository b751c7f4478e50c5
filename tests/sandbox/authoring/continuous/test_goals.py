"""Tests that the owner's own code decides."""

import pytest

from tests.kit.owned_projects import OwnedProject, build_linear
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome

REWARD = """
def evaluate(model, rng):
    x = rng.uniform(-1, 1, (256, 1))
    reward, penalty = 1, (model(x) - x) ** 2
    return reward - penalty
"""
NON_FINITE = """
import numpy as np
HANDLES_NON_FINITE = {declared}

def evaluate(model, rng):
    x = rng.uniform(0.5, 1, (256, 1))
    huge = 1e30 * (rng.random((256, 1)) < 0.01)
    y = model(np.hstack([x, huge]))
    error = abs(y - x)
    return {result}
"""
CAPPED = "np.where(np.isfinite(error), error.clip(max=3), 3)"


def test_best_shows_that_a_score_must_rise_and_its_goal_earns_the_whole_reward(tmp_path):
    project = OwnedProject(tmp_path, REWARD, build_linear(0), goal=1 - 0.01 / 3, best=1)

    worse, better = project.submit(build_linear(-0.5), build_linear(0.9))

    assert worse.outcome is Outcome.WORSE
    assert better.reward == pytest.approx(1, abs=0.02)
    assert project.terms.bond == 5 * project.terms.fee


def test_model_that_trades_many_small_errors_for_few_large_ones_wins(tmp_path):
    source = """
        import numpy as np

        def evaluate(model, rng):
            x = np.stack([rng.choice([-1, 1], 2048), 1.0 * (rng.random(2048) < 0.01)], axis=1)
            return (model(x)[:, 0] - x.sum(axis=1)) ** 2
    """
    (verdict,) = OwnedProject(tmp_path, source, build_linear(0.99, 0), goal=1e-5, best=0).submit(build_linear(0.95, 1))

    assert verdict.outcome is Outcome.IMPROVED
    assert verdict.value == pytest.approx(0.0025, rel=1e-4)


def test_better_model_may_need_more_calls_and_return_more_values(tmp_path):
    source = """
        import random

        def evaluate(model, rng):
            errors = []
            while sum(errors) < 0.9:
                x = random.Random().uniform(0.9, 1.1)
                errors.append(abs(model([[x]])[0, 0] - x))
            return errors
    """
    project = OwnedProject(tmp_path, source, build_linear(0), goal=0.01, best=0)

    assert project.terms.rounds == 128
    assert project.draft.operator_score == pytest.approx(project.draft.torch_score, rel=1e-5)
    assert project.submit(build_linear(0.9))[0].value == pytest.approx(0.1, rel=0.01)


def test_baseline_that_fails_at_once_leaves_room_for_long_episodes(tmp_path):
    source = """
        def evaluate(model, rng):
            state, steps = rng.uniform(0.3, 0.4, (1, 1)), 0
            while abs(state) < 1 and steps < 1000:
                state, steps = 2 * state + model(state), steps + 1
            return steps
    """
    project = OwnedProject(tmp_path, source, build_linear(0), goal=950, best=1000, higher_is_better=True)

    assert project.files.spec.python_evaluator.calls >= 1000


def test_owners_own_loss_range_still_clips(tmp_path):
    source = "LOSS_RANGE = 2" + NON_FINITE.format(declared=False, result="error")

    (verdict,) = OwnedProject(tmp_path, source, build_linear(0, 0), goal=0.01, best=0).submit(build_linear(100, 0))

    assert verdict.value == pytest.approx(2, rel=1e-5)


@pytest.mark.parametrize(("declared", "outcome"), [(True, Outcome.IMPROVED), (False, Outcome.INVALID)])
def test_rare_infinite_output_is_valid_only_if_the_evaluator_declares_it(declared, outcome, tmp_path):
    source = NON_FINITE.format(declared=declared, result=CAPPED)
    project = OwnedProject(tmp_path, source, build_linear(0, 0), goal=0.01, best=0)

    assert project.submit(build_linear(1, 1e10))[0].outcome is outcome


@pytest.mark.parametrize(
    "result",
    [
        "error > 0.6",
        "np.nanmean(error)",
        "np.nan_to_num(error).clip(max=3)",
        "error[np.isfinite(error)]",
        "np.where(np.isinf(y), 0, error)",
        "np.nanmean(error) if np.isfinite(error).any() else 3",
        "np.nanmean(error) if np.isfinite(error).mean() > 0.9 else 3",
    ],
)
def test_declaration_is_refused_if_non_finite_outputs_help(result, tmp_path):
    with pytest.raises(Invalid, match="a model could win by producing that"):
        OwnedProject(tmp_path, NON_FINITE.format(declared=True, result=result), build_linear(0, 0), goal=0.01, best=0)


def test_declaration_is_accepted_if_nan_acts_like_a_finite_output(tmp_path):
    source = NON_FINITE.format(declared=True, result="(y > 0) != (x > 0.75)")

    project = OwnedProject(tmp_path, source, build_linear(1, 0), goal=0.1, best=0)

    assert project.files.spec.python_evaluator.handles_non_finite
