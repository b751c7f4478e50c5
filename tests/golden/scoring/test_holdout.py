"""Tests that scores on a hidden test set equal the integers in the golden file."""

import json

import pytest

from tests.golden.make_holdout import CASES, GOLDEN_FILE, build_case


@pytest.mark.parametrize("metric", CASES)
def test_every_metric_gives_the_golden_pseudo_values_and_bound(metric: str) -> None:
    assert build_case(metric) == json.loads(GOLDEN_FILE.read_text())[metric]
