"""Tests that released functions treat an unknown engine name as an engine that is not bit-exact."""

import numpy as np

from tests.kit.scoring.artefacts import evaluator, python_data_evaluator
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.python_evaluator import parse_python_evaluator
from zarathustra.legacy.exact_engine.rounding import describe_small_columns


def test_evaluators_parse_for_an_unknown_engine() -> None:
    assert parse_evaluator(evaluator(), "torch").dealt is None
    assert parse_python_evaluator(python_data_evaluator(b"rows"), "torch").has_data


def test_unknown_engine_gets_no_rounding_warning() -> None:
    assert describe_small_columns("torch", np.array([[1e-9, 1e9]])) == ""
