"""Tests of the public leaderboard's scores and their rounding."""

import json
from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import save
from sklearn.metrics import mean_absolute_error, roc_auc_score, root_mean_squared_error

from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import build_rows, holdout_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Micro
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.versions import EVALUATOR_4
from zarathustra.relaying.public_split import (
    PublicSplit,
    build_public_split,
    choose_step,
    encode_predictions,
    round_score,
)

ROWS = build_rows(1_024, seed=5)
MANY_ROWS = {"rows": 10_000, "codec": "raw"}
GOLDEN = [-1_165_000, 939_000, 850_000]
OUTPUTS = (ROWS["x"] * ROWS["x"] - 1).astype(np.float64)


def load(metric: str = "rmse", rows=ROWS, architecture: bytes = SQUARE, **changes: object) -> PublicSplit:
    labels = save({name: values for name, values in rows.items() if name != "x"})
    spec = ProjectSpec(architecture=architecture, evaluator=holdout_evaluator(metric, **changes))
    return build_public_split(spec, labels, len(rows["y"]))


@pytest.mark.parametrize(
    ("metric", "expected"),
    [
        ("rmse", -root_mean_squared_error(ROWS["y"], OUTPUTS)),
        ("mae", -mean_absolute_error(ROWS["y"], OUTPUTS)),
        ("auroc", roc_auc_score(ROWS["large"], OUTPUTS)),
    ],
)
def test_score_is_the_projects_metric_rounded_to_less_than_its_standard_error(metric, expected):
    split = load(metric)
    exact, step = split.score_exactly(OUTPUTS)
    resampled = np.random.default_rng(0).integers(0, 1_024, (60, 1_024))
    error = np.std([replace(split, targets=split.targets[one]).score_exactly(OUTPUTS[one])[0] for one in resampled])
    assert exact == pytest.approx(expected * 1e6, abs=1)
    assert error / 15 < step < error * 0.75
    assert split.score(encode_predictions(OUTPUTS)) == round_score(exact, step)


def test_gain_that_passes_the_step_test_is_readable_but_a_distorted_file_is_rounded_as_coarsely_as_ever():
    plain, split = load(), load(format="evaluator/14", gain="plain", luck_rule="step_test", holdout=MANY_ROWS)
    file = encode_predictions(OUTPUTS)
    baseline, exact = split.score_baseline(file), split.score_exactly(OUTPUTS)[0]
    better = OUTPUTS + 0.003 * (split.targets - OUTPUTS)
    distorted = encode_predictions(OUTPUTS + 20 * (np.arange(1_024) < 3)[:, None])

    assert baseline.step <= -0.003 * exact / 2 < plain.score_baseline(file).step
    assert split.score(encode_predictions(better), baseline) - baseline.score == pytest.approx(-0.003 * exact, rel=0.3)
    assert split.score(distorted, baseline) == plain.score(distorted)


@pytest.mark.parametrize("metric", ["rmse", "cross_entropy"])
def test_rescaled_public_scores_show_that_repairing_the_baselines_scale_gains_nothing(metric):
    split = load(metric, format="evaluator/14", gain="plain", luck_rule="step_test", holdout=MANY_ROWS)
    outputs = OUTPUTS + np.random.default_rng(0).normal(size=OUTPUTS.shape)
    baseline = split.score_baseline(encode_predictions(6 * outputs + 2))
    repaired, worse = encode_predictions(outputs), encode_predictions(9 * outputs + 3)
    score = split.score(repaired, baseline)

    assert score - baseline.score > 20 * baseline.step
    rescaled = score + split.measure_rescaling(repaired, score, baseline)
    assert rescaled == pytest.approx(baseline.score + baseline.rescaling_gain, abs=2 * baseline.step)
    assert split.measure_rescaling(worse, split.score(worse, baseline), baseline) == 0
    assert load(metric).score_baseline(worse).rescaling_gain == 0


def test_gain_of_the_margin_shows_as_one_step_and_a_smaller_one_does_not():
    split = load()
    baseline = split.score_baseline(encode_predictions(OUTPUTS), 100)
    files = [encode_predictions(OUTPUTS + share * (split.targets - OUTPUTS)) for share in (0, 5e-5, 1e-4)]
    assert {split.score(one) for one in files} == {baseline.score}
    assert [split.score(one, baseline) - baseline.score for one in files] == [0, 0, baseline.step]
    assert split.score_baseline(files[0]).threshold is None


def test_scores_keep_their_bits():
    assert [load(metric).score(encode_predictions(OUTPUTS)) for metric in ("rmse", "auroc", "accuracy")] == GOLDEN


def test_weights_and_the_outputs_scale_count():
    inputs, outputs = json.loads(SQUARE)["inputs"], [{"id": "y", "shape": [1], "scale": 4}]
    limits = {"ops": ["Linear"], "max_bytes": 1 << 20, "max_work": 10_000}
    architecture = {"format": "architecture/2", "engine": "float32", "inputs": inputs, "outputs": outputs} | limits
    data = json.loads(holdout_evaluator())["data"]
    split = load("mae", ROWS, json.dumps(architecture).encode(), format=EVALUATOR_4, weight="large", data=data)
    expected = mean_absolute_error(ROWS["y"], OUTPUTS, sample_weight=ROWS["large"]) / 4
    assert split.score_exactly(OUTPUTS)[0] == pytest.approx(-expected * 1e6, abs=1)


def test_distorting_one_row_does_not_reveal_its_label():
    split, probe = load("mse"), OUTPUTS.copy()
    probe[0] = 300
    targets = [np.vstack([[label], split.targets[1:]]) for label in (0.0, 0.5, 1.0, 1.5, 2.0)]
    splits = [replace(split, targets=one) for one in targets]
    assert len({one.score_exactly(probe)[0] for one in splits}) == 5
    assert len({one.score(encode_predictions(probe)) for one in splits}) == 1


def test_single_positive_row_can_be_scored_but_a_single_class_cannot():
    rare = ROWS | {"large": (np.arange(1_024) == 0).astype("u1")}
    assert 0 <= load("auroc", rare).score(encode_predictions(OUTPUTS)) <= 1_000_000
    with pytest.raises(Invalid, match="undefined for one class"):
        load("auroc", ROWS | {"large": np.zeros(1_024, "u1")})


def test_target_that_is_computed_from_the_inputs_has_no_leaderboard():
    with pytest.raises(Invalid, match="target is not among its inputs"):
        load(target="x*x")


def test_largest_predictions_get_the_lowest_score():
    assert load("mse").score(encode_predictions(np.full(1_024, np.finfo(np.float32).max))) <= 0


@pytest.mark.parametrize(("error", "step"), [(0, 1), (9, 1), (10, 5), (20, 10), (9_999, 1_000), (10_000, 5_000)])
def test_step_is_a_round_number(error, step):
    assert choose_step(error) == step


@pytest.mark.parametrize(("score", "rounded"), [(14, 10), (15, 10), (16, 20), (-14, -10), (-15, -20), (0, 0)])
def test_half_steps_round_to_the_worse_score(score, rounded):
    assert round_score(Micro(score), 10) == rounded
