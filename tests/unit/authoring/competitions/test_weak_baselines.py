"""Tests that a prize is offered only for beating a real baseline, and that `check` keeps what creation found."""

import json

import numpy as np
import pandas as pd
import pytest
from scipy.special import expit

from tests.kit.media import build_reviews
from tests.kit.prediction_files import DEADLINE, get_template, make_solution, write_data
from zarathustra.authoring.competitions.creation import build_competition, init_competition
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.datasets.tables.table import SPLIT_COLUMN
from zarathustra.drafting.baselines.extreme_targets import find_extreme_values
from zarathustra.drafting.options import Options
from zarathustra.kinds.predictions.entries import convert_predictions
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.saved_findings import load_findings
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

X, Z, *NOISE = np.random.default_rng(0).normal(size=(4, 800))
Y = X + NOISE[0] / 2
GRADES = np.array(["low", "fair", "good", "top"])[np.digitize(Y, [-1, 0, 1])]
TARGETS = {
    "rmse": {"y": Y},
    "auc": {"y": np.where(Y > 0, "churn", "stay")},
    "accuracy": {"y": GRADES},
    "log-loss": {"y": GRADES},
    "map@2": {"y": GRADES},
    "mean-accuracy": {"y": Y > 0, "other": Z + NOISE[1] / 2 > 0},
    None: {"y": 1 * (Y > 0.5), "other": 1 * (abs(Y) <= 0.5), "third": 1 * (Y < -0.5)},  # one-hot
}


@pytest.mark.parametrize("metric", TARGETS)
async def test_predictions_on_one_table_get_a_trained_baseline(metric):
    _, *others = targets = TARGETS[metric]
    roles = {"target": "y", "other_targets": others, "positive_class": "churn" if metric == "auc" else None}
    options = Options(deadline=DEADLINE, holdout=0.65, metric=metric, is_predictions=True, **roles)
    draft = build_competition(pd.DataFrame({"x": X, "z": Z, **targets}), options)
    constant, baseline = draft.estimates
    (scores,) = await score_test_set(draft.artefacts, draft.test_set)

    best = draft.measure.best
    assert best - scores.champion_score < 0.8 * (best - constant.score)
    assert scores.champion_score == pytest.approx(baseline.score, abs=2)
    assert not any(finding.rule is Rule.WEAK_BASELINE for finding in draft.findings)


def test_predictions_without_a_usable_column_get_a_constant_that_cannot_be_published():
    table = pd.DataFrame({"code": [f"c{row}" for row in range(800)], "y": Y})
    draft = build_competition(table, Options(deadline=DEADLINE, holdout=0.65, target="y", is_predictions=True))
    (warning,) = (one.message for one in draft.findings if one.rule is Rule.WEAK_BASELINE)
    assert warning.startswith("No model could be trained")


def test_table_of_many_classes_gets_boosted_trees_as_its_baseline():
    rings = np.argsort(np.argsort(abs(X + 0.15 * Z))) * 21 // len(X)
    options = Options(deadline=DEADLINE, holdout=0.65, target="y", has_classes=True)
    draft = build_competition(pd.DataFrame({"x": X, "y": rings}), options)
    assert draft.validation.baseline == "boosted trees"
    assert not any(finding.rule is Rule.WEAK_BASELINE for finding in draft.findings)


@pytest.mark.parametrize("is_predictions", [False, True])
async def test_one_mistyped_training_label_does_not_weaken_the_baseline(is_predictions):
    table = pd.DataFrame({"x": X, "z": Z, "y": Y, SPLIT_COLUMN: ["train"] * 300 + ["test"] * 500})
    options = Options(deadline=DEADLINE, target="y", is_predictions=is_predictions)
    clean, mistyped = (build_competition(one, options) for one in (table, table.assign(y=np.append(190, Y[1:]))))
    errors = []
    for draft in (clean, mistyped):
        (scores,) = await score_test_set(draft.artefacts, draft.test_set)
        errors.append(draft.measure.to_value(scores.champion_score))

    assert errors[1] == pytest.approx(errors[0], rel=0.01)
    assert "extreme targets" not in clean.notes
    assert is_predictions or mistyped.notes["extreme targets"].endswith("typos: 190")


@pytest.mark.parametrize(
    ("values", "count"),
    [([*Y, -50, 60], 2), ([*Y, 5], 0), ([*Y, *[50] * 4], 0), ([*np.zeros(500), 1], 0), ([*Y, *range(5, 60, 5)], 0)],
    ids=["two typos", "near", "a cluster", "a rare event", "a heavy tail"],
)
def test_only_a_few_isolated_targets_are_extreme(values, count):
    assert find_extreme_values(np.array(values)).sum() == count


async def test_weak_baseline_is_refused_until_its_file_is_replaced(tmp_path):
    folder = tmp_path / "reviews"
    init_competition(folder, build_reviews(720), Options(deadline=DEADLINE, holdout=0.7, target="label"))
    (folder / "architecture.json").write_bytes((folder / "architecture.json").read_bytes() + b"\n")
    with pytest.raises(Invalid, match=r"only a linear model.*train\.py"):
        await run_checks(load_project(folder), None)

    (folder / "initial.safetensors").write_bytes(b"a fine-tuned model")
    assert load_findings(folder) == []


async def test_constant_baseline_of_a_solution_is_refused_without_a_stated_prize_too(tmp_path):
    init_competition(tmp_path / "p", write_data(tmp_path), Options(deadline=DEADLINE, solution=make_solution()))
    with pytest.raises(Invalid, match="The baseline is a constant"):
        await run_checks(load_project(tmp_path / "p"), None)


@pytest.mark.parametrize(
    ("labels", "sound", "spoiled"),
    [
        (Y, 3 * X / 2, np.where(np.arange(len(X)) % 100, X, 20)),
        (1 * (Y > 0), expit(6 * X), np.where(np.arange(len(X)) % 100, expit(3 * X), Y <= 0)),
    ],
    ids=["huge errors", "certain mistakes"],
)
async def test_check_objects_to_a_baseline_whose_clipped_copy_would_win(tmp_path, labels, sound, spoiled):
    """A wrong scale, as that of `sound`, is harmless, because the rule against luck cancels it."""
    solution, metric = make_solution(y=labels), "log-loss" if labels.dtype.kind == "i" else "rmse"
    folder, model = tmp_path / "p", solution.assign(y=sound)
    options = Options(deadline=DEADLINE, solution=solution, metric=metric, prize="1 ETH", model=model)
    draft = init_competition(folder, write_data(tmp_path), options)
    assert (await run_checks(load_project(folder), None)).tried.repair_gain == 0

    (folder / "initial.safetensors").write_bytes(convert_predictions(solution.assign(y=spoiled), get_template(draft)))
    with pytest.raises(Refusal, match=r"only clips its most extreme predictions gains .* \[weak-baseline\]"):
        await run_checks(load_project(folder), None)


def test_finding_about_the_data_outlasts_a_new_baseline_and_new_ceilings(tmp_path):
    folder, options = tmp_path / "p", Options(deadline=DEADLINE, target="y", baseline="linear", is_invited=True)
    init_competition(folder, pd.DataFrame({"x": X, "y": 2 * X}), options)
    architecture = json.loads((folder / "architecture.json").read_text())
    (folder / "architecture.json").write_text(json.dumps(architecture | {"max_work": 1_000}))
    (folder / "initial.safetensors").write_bytes(b"another model")
    (warning,) = load_findings(folder)
    assert "follows almost exactly from 'x'" in warning.message
