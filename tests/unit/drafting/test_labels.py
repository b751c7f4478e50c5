"""Tests for a competition's columns that are not inputs: group numbers, row weights and several targets."""

import runpy
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner
from safetensors.numpy import load
from sklearn.metrics import root_mean_squared_error

from tests.kit.sizes import slow_except
from tests.kit.table_competitions import TableCompetition, create
from zarathustra.authoring.competitions.creation import Options
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.cli.owner.init import init
from zarathustra.core.errors import Invalid
from zarathustra.sdk.evaluation.holdout import score_test_set, validate_test_set

ROWS = 1_200


def draw_visits(*, seed: int = 0) -> pd.DataFrame:
    """Generate visits of 300 patients, whose `age` identifies them. Some rows spell the patient in lower case."""
    random = np.random.default_rng(seed)
    patients, x = random.integers(300, size=ROWS), random.normal(size=ROWS)
    return pd.DataFrame(
        {
            "patient": [f"{random.choice(['P', 'p'])}{one}" for one in patients],
            "age": patients / 4,
            "x": x,
            "days": random.choice([0, 1, 20], ROWS),
            "y": 3 * x + random.normal(size=ROWS),
            "cost": 100 - 20 * x + random.normal(0, 5, ROWS),
        }
    )


@pytest.fixture(scope="module")
def visits(tmp_path_factory: pytest.TempPathFactory) -> TableCompetition:
    options = {"group": "patient", "weight": "DAYS", "other_targets": ["cost"], "baseline": "best"}
    return create(tmp_path_factory.mktemp("visits"), draw_visits(), **options)


def test_contributors_get_anonymous_groups_and_no_patient_is_in_both_sets(visits: TableCompetition) -> None:
    public = visits.public
    assert list(public) == ["age", "x", "group", "days", "y", "cost"]
    assert public["group"].unique().tolist() == list(range(public["age"].nunique()))
    assert public.groupby("group")["age"].nunique().max() == 1
    assert abs(public["group"].corr(public["age"])) < 0.2
    assert not set(public["age"]) & set(load(visits.draft.test_set)["x"][:, 0])
    assert "count as one group" in visits.draft.notes["merged groups"]


async def test_score_of_weighted_targets_equals_that_of_scikit_learn(visits: TableCompetition) -> None:
    hidden = load(visits.draft.test_set)
    rows = pd.DataFrame(hidden["x"], columns=["age", "x"])
    predictions = visits.predictor.predict(rows)
    [scores] = await score_test_set(visits.draft.artefacts, visits.draft.test_set)
    expected = root_mean_squared_error(hidden["target"], predictions.values, sample_weight=hidden["weight"])
    assert visits.draft.measure.to_value(scores.champion_score) == pytest.approx(expected, rel=1e-4)
    assert expected == pytest.approx((1 + 5) / 2, rel=0.2)
    assert predictions.to_csv().startswith("y,cost\n")
    np.testing.assert_allclose(np.transpose(visits.run_onnx(rows)), predictions.values, atol=1e-3)


async def test_training_script_handles_groups_weights_and_several_targets(visits: TableCompetition) -> None:
    runpy.run_path(str(visits.folder / "train.py"))
    model = (visits.folder / "model.safetensors").read_bytes()
    [scores] = await score_test_set(visits.draft.artefacts, visits.draft.test_set, [model])
    assert visits.draft.measure.to_value(scores.challenger_score) < 4.5


def test_next_round_keeps_the_labels_and_numbers_new_groups(visits: TableCompetition, tmp_path: Path) -> None:
    draw_visits(seed=1).to_csv(tmp_path / "new.csv", index=False)
    last = FinishedRound(visits.draft.artefacts, visits.draft.test_set, has_winner=False)
    options = Options(deadline=1, holdout=0.5, group="patient")
    second = init_next_round(tmp_path / "next", last, tmp_path / "new.csv", options)
    validate_test_set(second.artefacts, second.test_set)
    public = pd.read_parquet(tmp_path / "next" / "train.parquet")
    assert list(public) == list(visits.public)
    assert public["group"][ROWS:].min() == public["group"][:ROWS].max() + 1


def test_baseline_follows_the_weights(tmp_path: Path) -> None:
    x, is_heavy = np.random.default_rng(0).normal(size=ROWS), np.arange(ROWS) % 4 == 0
    pd.DataFrame({"x": x, "w": 1 + 999 * is_heavy, "y": np.where(is_heavy, x, -x)}).to_csv(
        tmp_path / "t.csv", index=False
    )
    arguments = (
        f"{tmp_path}/p --data {tmp_path}/t.csv --target y --weight w --holdout 0.5 --deadline 9d --baseline linear"
    )
    ended = CliRunner().invoke(init, [*arguments.split(), "--keep", "x"])
    assert ended.exit_code == 0, ended.output
    assert TableCompetition(tmp_path / "p", None).predictor.predict({"x": [1]}).values[0] > 0.9


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"weight": "x"}, "must not be negative"),
        ({"weight": "patient"}, "`weight` .* must be a column of numbers"),
        ({"weight": "Y"}, "named twice"),
        ({"weight": "days", "is_fixed": True}, "without `fixed_architecture=True`"),
        ({"other_targets": ["patient"]}, "must be a column of numbers"),
        ({"target": "patient", "other_targets": ["y"]}, "must all be numeric"),
    ],
)
def test_unusable_weights_and_targets_are_rejected_with_the_cause(tmp_path: Path, options: dict, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        create(tmp_path, draw_visits(), **options)


@pytest.mark.parametrize("metric", slow_except(["rmsle", "mape", "balanced-accuracy"], "rmsle"))
async def test_baseline_and_script_train_for_the_metric(tmp_path: Path, metric: str) -> None:
    """On these skewed targets, a model that minimizes the squared error or the plain log loss misses the bound."""
    random = np.random.default_rng(0)
    x = random.integers(2, size=ROWS)
    amounts, is_rare = 100 * np.exp(3 * x + 1.5 * random.normal(size=ROWS)), random.random(ROWS) < 0.02 + 0.3 * x
    rows = {"x": x, "y": is_rare if metric == "balanced-accuracy" else amounts}
    competition = create(tmp_path, rows, metric=metric, baseline="best")
    runpy.run_path(str(competition.folder / "train.py"))
    model = (competition.folder / "model.safetensors").read_bytes()
    [scores] = await score_test_set(competition.draft.artefacts, competition.draft.test_set, [model])
    bound = {"rmsle": -1.65, "mape": -1.1, "balanced-accuracy": 0.68}[metric]
    assert min(scores.champion_score, scores.challenger_score) > 1e6 * bound
