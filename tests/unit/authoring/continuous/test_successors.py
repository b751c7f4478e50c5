"""Tests what a successor takes from its predecessor, and when a collapsed champion stops it."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from tests.kit.saved_projects import write_project_without_a_goal
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.limits import Size
from zarathustra.authoring.continuous.own_code import OwnFile, Repetition
from zarathustra.authoring.continuous.successor_baseline import check_collapse_is_seen
from zarathustra.authoring.continuous.successors import inherit_options
from zarathustra.formats.work import Effort
from zarathustra.sdk.projects.folder import load_artefacts

EVALUATOR = OwnFile(Path("test.py"), "def evaluate(model, rng): ...")


def test_successor_of_a_project_without_a_goal_takes_its_metric_and_the_stated_goal(tmp_path):
    predecessor = load_artefacts(write_project_without_a_goal(tmp_path)).spec

    options = inherit_options(ContinuousOptions(after=1, goal=0.01), predecessor, EVALUATOR)

    assert (options.metric, options.higher_is_better, options.best, options.goal) == ("MAE", False, 0, 0.01)


@pytest.mark.parametrize("stated", [{"metric": "fit"}, {"higher_is_better": True}, {"best": 1}])
def test_direction_does_not_carry_over_to_another_metric_or_best_value(tmp_path, stated):
    predecessor = load_artefacts(write_project_without_a_goal(tmp_path)).spec

    options = inherit_options(ContinuousOptions(after=1, **stated), predecessor, EVALUATOR)

    assert (options.higher_is_better, options.best) == (stated.get("higher_is_better"), stated.get("best"))


@pytest.mark.parametrize("failure", [-1000, -np.inf], ids=["huge loss", "invalid"])
def test_collapsed_champion_is_refused_unless_nearly_every_test_sees_its_failure(failure):
    leads, size = np.array([failure] + 49 * [0.25]), Size(Effort(256, 32), 0, ())

    (finding,) = check_collapse_is_seen(leads, size)
    assert "would win about 1 in 2 of" in finding.message  # 0.98 ** 32
    assert not list(check_collapse_is_seen(leads, replace(size, repetition=Repetition(16, 32))))
