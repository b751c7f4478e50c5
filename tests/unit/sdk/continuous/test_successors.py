"""Tests which options a successor takes from its predecessor."""

from pathlib import Path

from tests.kit.saved_projects import write_project_without_a_goal
from zarathustra.sdk.continuous.drafts import ContinuousOptions
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.sdk.continuous.successors import inherit_options
from zarathustra.sdk.projects.folder import load_artefacts

EVALUATOR = OwnFile(Path("test.py"), "def evaluate(model, rng): ...")


def test_successor_of_a_project_without_a_goal_takes_its_metric_and_the_stated_goal(tmp_path):
    predecessor = load_artefacts(write_project_without_a_goal(tmp_path)).spec

    options, _ = inherit_options(ContinuousOptions(after=1, goal=0.01), predecessor, EVALUATOR)

    assert (options.metric, options.higher_is_better, options.best, options.goal) == ("MAE", False, 0, 0.01)
