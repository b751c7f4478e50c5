"""Tests of the estimate of luck, against theory and against actual variations of a baseline."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.prediction_files import build, make_solution
from tests.kit.scoring.metric_rows import TABLE_METRICS
from zarathustra.authoring.competitions import flooding
from zarathustra.authoring.competitions.flooding import DEVIATIONS, Sample, compute_luck, estimate_luck
from zarathustra.formats.metrics import METRICS, get_metric
from zarathustra.scoring.rows import RowScorer


def make_sample(name, rows=600):
    """Return the true model's outputs, which only luck can beat."""
    random, metric = np.random.default_rng(0), METRICS[name]
    signal, noise = random.normal(size=(rows, 1)), random.logistic(size=(rows, 1))
    outputs = signal + 30 * metric.is_regression
    targets = outputs + noise if metric.is_regression else 1.0 * (outputs > noise)
    return Sample(RowScorer(metric), random.random((rows, 1)), outputs, targets)


def measure_gain(sample):
    luck = compute_luck(sample)
    return luck.calibration + luck.noise


@pytest.mark.parametrize("name", TABLE_METRICS)
def test_estimate_is_a_few_times_the_gain_of_a_small_flood(name):
    sample, random = make_sample(name), np.random.default_rng(1)
    best = max(sample.score(random.normal(sample.outputs, 0.25)) for _ in range(300))
    assert 1 < measure_gain(sample) / (best - sample.score(sample.outputs)) < 6


def test_log_loss_gains_what_theory_predicts():
    assert measure_gain(make_sample("cross_entropy", 5_000)) == pytest.approx(DEVIATIONS**2 / 2 / 5_000, rel=0.2)


def test_shifted_test_period_counts_in_full():
    sample = make_sample("mse")
    assert measure_gain(replace(sample, targets=sample.targets + 1.5)) == pytest.approx(1.5**2, rel=0.2)


def test_shift_is_found_as_precisely_as_a_fine_grid_finds_it():
    sample = make_sample("mse")
    errors = sample.targets + 1.1 - sample.outputs
    assert compute_luck(replace(sample, targets=sample.targets + 1.1)).calibration > 0.999 * errors.mean() ** 2


def test_periods_with_their_own_level_add_luck_only_by_time():
    sample, levels = make_sample("mse", 640), np.random.default_rng(1).normal(size=(32, 1))
    drifting = replace(sample, targets=sample.targets + levels.repeat(20, axis=0))
    assert compute_luck(replace(drifting, is_by_time=True)).noise > 3 * compute_luck(drifting).noise


def test_rows_with_predictably_large_errors_add_luck():
    sample = make_sample("mse", 4_000)
    sizes = np.where(sample.inputs > 0.9, 3, 1 / 3)  # the mean squared error stays the same
    uneven = replace(sample, targets=sample.outputs + sizes * (sample.targets - sample.outputs))
    assert measure_gain(uneven) > 4 * measure_gain(sample)


@pytest.mark.parametrize("name", ["rmse", "auroc", "accuracy"])
def test_repeated_rows_of_a_group_do_not_reduce_luck(name):
    sample, rows = make_sample(name, 150), np.arange(900) // 6
    grouped = Sample(sample.scorer, sample.inputs[rows], sample.outputs[rows], sample.targets[rows], groups=rows)
    assert measure_gain(grouped) == pytest.approx(measure_gain(sample), rel=0.35)


def test_sample_of_a_large_test_set_gives_about_the_same_estimate(tmp_path, monkeypatch):
    draft = build(tmp_path, make_solution(8_000), metric="log-loss")
    files = draft.artefacts.spec, draft.artefacts.parameters, draft.test_set
    whole = estimate_luck(*files).margin
    monkeypatch.setattr(flooding, "MAX_ROWS", 2_000)
    assert whole in (1_200, 1_300)  # z² / 2 / rows, with two digits
    assert estimate_luck(*files).margin == pytest.approx(whole, rel=0.4)


@pytest.mark.parametrize(
    ("metric", "targets", "values"),
    [("r2", 2, 9), ("smape", 1, 9), ("auc", 3, 2), ("f1", 3, 2), ("log-loss", 1, 4), ("quadratic-kappa", 1, 4)],
)
def test_luck_is_estimated_with_weights_groups_and_several_outputs(tmp_path, metric, targets, values):
    random = np.random.default_rng(0)
    labels = {f"y{number}": random.integers(0, values, 500) for number in range(targets)}
    solution = make_solution(500, w=random.integers(0, 3, 500), shop=random.integers(0, 99, 500), **labels)
    draft = build(tmp_path, solution, metric=metric, weight="w", group="shop")
    files = draft.artefacts.spec, draft.artefacts.parameters, draft.test_set
    assert 1_000 < estimate_luck(*files).margin < get_metric(metric).best_score - draft.estimates[0].score
