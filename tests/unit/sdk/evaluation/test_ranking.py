"""Tests for detecting when noise augmentation makes the evaluator prefer a model that is worse on real rows."""

from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import architecture, data_evaluator, node
from tests.kit.simnet.projects import ARTEFACTS
from zarathustra.sdk.evaluation.ranking import find_reversal
from zarathustra.sdk.projects.definition import Artefacts

ROWS = 1500


def build_credit(noise: float, metric: str) -> Artefacts:
    """Return a table project whose label depends mostly on a one-hot column, which the noise can drown out."""
    random = np.random.default_rng(0)
    numbers, job = random.normal(size=(ROWS, 5)), np.eye(3)[random.choice(3, ROWS, p=[0.6, 0.25, 0.15])]
    odds = 2.3 + 0.5 * numbers[:, 0] - job @ [0, 3.5, 4.5]
    labels = random.random(ROWS) < 1 / (1 + np.exp(-odds))
    data = save({"x": np.hstack([numbers, job]).astype(np.float32), "y": labels.astype(np.uint8)})
    augment = [{"change": "noise", "std": noise}] if noise else []
    model = architecture([node("y", "Linear", "x", in_features=8, out_features=1)], inputs=[{"id": "x", "shape": [8]}])
    declared = data_evaluator(data, rows=ROWS, augment=augment, metric=metric, samples=32)
    return replace(ARTEFACTS, architecture=model, evaluator=declared, data=data)


@pytest.mark.parametrize(("metric", "name"), [("accuracy", "accuracy"), ("mse", "R²")])
def test_ranking_reversal_from_a_noisy_column_reports_both_differences(metric: str, name: str) -> None:
    reversal = find_reversal(build_credit(1.0, metric), rounds=32)
    assert reversal is not None
    assert reversal.metric == name
    assert min(reversal.paid_gain, reversal.real_loss) > 10_000


@pytest.mark.parametrize("noise", [0.0, 0.05])
def test_no_ranking_reversal_is_found_with_little_or_no_noise(noise: float) -> None:
    assert find_reversal(build_credit(noise, "accuracy"), rounds=32) is None
