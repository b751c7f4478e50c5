"""A seeded simulation of projects from the baseline to the goal. The oracle is the owner's plain mean in torch."""

from collections.abc import Callable
from itertools import pairwise
from math import asinh
from typing import NamedTuple

import pytest

from tests.kit.owned_projects import OwnedProject, build_linear, compute_own_mean
from zarathustra.core.outcomes import Outcome


class Life(NamedTuple):
    """`build(share)` is a model with about that share of the baseline's loss. Each step divides the loss by `ratio`."""

    source: str
    build: Callable
    ratio: int
    steps: int
    worse: object  # than the baseline


LIVES = {
    "smooth": Life(
        """
        def evaluate(model, rng):
            x = rng.normal(size=(512, 2))
            return (model(x)[:, 0] - x[:, 0]) ** 2
        """,
        lambda share: build_linear(1 - share**0.5, 0),
        ratio=2,
        steps=10,
        worse=build_linear(1, 1.5),
    ),
    "heavy-tailed": Life(
        """
        import numpy as np

        def evaluate(model, rng):
            x = np.stack([rng.standard_t(5, 2048), 1000 * (rng.random(2048) < 5e-5)], axis=1)
            return (model(x)[:, 0] - x[:, 0]) ** 2
        """,
        lambda share: build_linear(1 - share**0.5, 0),
        ratio=10,
        steps=3,
        worse=build_linear(1, 1),  # perfect, except for rare and huge errors
    ),
    "0/1": Life(
        """
        def evaluate(model, rng):
            x = rng.normal(size=(8192, 2))
            return (model(x)[:, 0] > 0) != (x[:, 0] > 0)
        """,
        lambda share: build_linear(1, share),
        ratio=5,
        steps=3,
        worse=build_linear(1, -5),
    ),
    "episodic": Life(
        """
        import numpy as np

        def evaluate(model, rng):
            tilt = rng.uniform(0.1, 0.2, (128, 1))
            steps = np.zeros(128)
            for _ in range(100):
                is_upright = abs(tilt[:, 0]) < 1
                if not is_upright.any():
                    return 1 / steps
                steps += is_upright
                tilt[is_upright] = 2 * tilt[is_upright] + model(tilt[is_upright])
            return 1 / steps
        """,
        lambda share: build_linear(2**share - 2),
        ratio=2,
        steps=3,
        worse=build_linear(9),
    ),
}


def follow(life, folder):
    """Play a project to its goal, and return how it broke the market's promises."""
    models = [life.build(life.ratio**-step) for step in range(life.steps + 1)]
    losses = [compute_own_mean(life.source, model) for model in models]
    goal = losses[-1]
    project = OwnedProject(folder, life.source, models[0], best=0, goal=goal)
    assert compute_own_mean(life.source, life.worse) > 1.5 * losses[0]

    worse, first, copy, *later = project.submit(life.worse, models[1], *models[1:], is_sandboxed=False)

    faults = {
        "a worse model won": worse.outcome is Outcome.IMPROVED,
        "a copy did not miss": copy.outcome is not Outcome.NOT_IMPROVED,
    }
    wins, way = [first, *later], asinh(losses[0] / goal) - asinh(1)
    fair = [(asinh(old / goal) - asinh(new / goal)) / way for old, new in pairwise(losses)]
    faults |= {
        "a better model did not win": any(win.outcome is not Outcome.IMPROVED for win in wins),
        "a score is not the owner's mean": [win.value for win in wins] != pytest.approx(losses[1:], rel=0.15),
        "a reward is unfair": [win.reward for win in wins] != pytest.approx(fair, rel=0.15),
        "late progress earned little": wins[-1].reward < 0.7 * first.reward,
        "the goal did not earn the reward": not 0.9 < sum(win.reward for win in wins) < 1.02,
    }
    return [fault for fault, has_happened in faults.items() if has_happened]


@pytest.mark.parametrize("name", LIVES)
def test_project_pays_for_the_owners_mean_all_the_way_to_its_goal(name, tmp_path):
    assert follow(LIVES[name], tmp_path) == []
