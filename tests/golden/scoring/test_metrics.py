"""Tests that every metric gives the bits in the golden file."""

import json

import pytest

from tests.golden.make_metrics import GOLDEN_FILE, build_cases
from tests.kit.scoring.metric_rows import TABLE_METRICS
from zarathustra.scoring import metrics


@pytest.mark.parametrize("metric", TABLE_METRICS)
def test_every_metric_gives_the_golden_score_and_pseudo_values(metric: str) -> None:
    assert build_cases(metric) == json.loads(GOLDEN_FILE.read_text())[metric]


def test_names_that_published_evaluators_import_are_kept() -> None:
    assert (metrics.compute_lost, metrics.score_lost) == (metrics.compute_sample_losses, metrics.score_sample_losses)
