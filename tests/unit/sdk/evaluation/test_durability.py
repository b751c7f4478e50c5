"""Tests of the warnings about a Python evaluator's time."""

import pytest

from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.scoring.owner_code.profiling import Profile, Times
from zarathustra.sdk.evaluation.durability import list_warnings


@pytest.mark.parametrize(
    ("total", "calls", "expected"),
    [
        (Times(2.4, 4.9), 11, ""),
        (Times(2.6, 3.0), 11, "2.6 s of CPU time in your code, and operators allow 5 s"),
        (Times(1.0, 6.0), 11, "6.0 s including the model, and operators allow 10 s"),
        (Times(1.0, 6.0), 400, ""),
        (Times(1.0, 2.0), 1111, "1,111 allowed calls would take about 12 s of CPU time"),
    ],
)
def test_owner_is_warned_of_a_round_near_its_limit(total, calls, expected):
    profile = Profile(11, total, loop=Times(0.1, 0.2), deprecation="")
    warnings = list_warnings([profile], PythonEvaluator(8, None, calls=calls, has_goal=True))
    assert [expected in warning.message for warning in warnings] == ([True] if expected else [])
