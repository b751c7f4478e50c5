"""Tests that every metric gives the bits in the golden file."""

import json

import pytest

from tests.golden.make_metrics import GOLDEN_FILE, build_cases
from tests.kit.scoring.metric_rows import TABLE_METRICS


@pytest.mark.parametrize("metric", TABLE_METRICS)
def test_every_metric_gives_the_golden_score_and_pseudo_values(metric: str) -> None:
    assert build_cases(metric) == json.loads(GOLDEN_FILE.read_text())[metric]
