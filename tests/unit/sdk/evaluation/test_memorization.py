"""Tests for estimating how much a model gains by memorizing the data set, with and without augmentation."""

from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import architecture, build_squares, data_evaluator, node
from tests.kit.simnet.projects import ARTEFACTS
from zarathustra.core.errors import Invalid
from zarathustra.sdk.evaluation.memorization import Recall, measure_memorization, validate_memorization
from zarathustra.sdk.projects.definition import Artefacts

FEATURES = 16
CLASSIFIER = architecture(
    [node("y", "Linear", "x", in_features=FEATURES, out_features=2)], inputs=[{"id": "x", "shape": [FEATURES]}]
)


def build_noise(augment: list[object]) -> Artefacts:
    """Return a project with random labels, which a model can only memorize."""
    random = np.random.default_rng(1)
    data = save({"x": random.random((400, FEATURES), np.float32), "y": random.integers(0, 2, 400).astype(np.uint8)})
    declared = data_evaluator(data, rows=400, augment=augment, metric="accuracy", samples=25)
    return replace(ARTEFACTS, architecture=CLASSIFIER, evaluator=declared, data=data)


def measure(artefacts: Artefacts) -> Recall:
    recall = measure_memorization(artefacts, rounds=16)
    assert recall is not None
    return recall


def test_unaugmented_rows_that_reward_memorization_are_rejected() -> None:
    recall = measure(build_noise([]))
    assert recall.seen_score == 1_000_000
    assert 400_000 < recall.other_score < 600_000
    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        validate_memorization(recall)


def test_augmented_rows_barely_reward_memorization() -> None:
    recall = measure(build_noise([{"change": "noise", "std": 3.0}]))
    assert recall.gain < 150_000


def test_smooth_function_is_learned_without_memorization() -> None:
    data = build_squares()
    recall = measure(replace(ARTEFACTS, evaluator=data_evaluator(data), data=data))
    assert recall.other_score > 990_000
    assert recall.gain < 10_000
    validate_memorization(recall)


def test_memorization_is_not_measured_without_a_data_set() -> None:
    assert measure_memorization(ARTEFACTS, rounds=16) is None
