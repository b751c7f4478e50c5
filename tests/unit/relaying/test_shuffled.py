"""Tests of noticing predictions that are no better than in a random order."""

import numpy as np
import pytest

from tests.kit.scoring.metric_rows import TABLE_METRICS
from zarathustra.formats.metrics import METRICS
from zarathustra.relaying.public_split import PublicSplit, encode_predictions
from zarathustra.relaying.shuffled import looks_shuffled
from zarathustra.scoring.rows import RowScorer


@pytest.mark.parametrize("name", TABLE_METRICS)
def test_only_misordered_predictions_look_shuffled(name):
    metric, (signal, noise) = METRICS[name], np.random.default_rng(1).normal(size=(2, 300, 1))
    outputs = signal + (10 if metric.is_regression else -0.5)
    split = PublicSplit(
        RowScorer(metric), outputs + noise if metric.is_regression else 1.0 * (outputs > noise), None, 1
    )

    entries = outputs, np.ones_like(outputs), outputs[::-1]
    assert [looks_shuffled(split, encode_predictions(one)) for one in entries] == [False, False, True]


@pytest.mark.parametrize("name", ["rmse", "cross_entropy"])
def test_modest_model_rarely_looks_shuffled_on_a_small_leaderboard(name):
    metric, correct, misordered = METRICS[name], [], []
    for signal, noise in np.random.default_rng(2).normal(size=(50, 2, 100, 1)):
        outputs = 0.35 * signal
        targets = outputs + noise if metric.is_regression else 1.0 * (outputs > noise)
        split = PublicSplit(RowScorer(metric), targets, None, 1)
        correct.append(looks_shuffled(split, encode_predictions(outputs)))
        misordered.append(looks_shuffled(split, encode_predictions(outputs[::-1])))
    assert sum(correct) <= 3
    assert sum(misordered) >= 30
