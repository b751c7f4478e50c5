"""Creation applies the remedies that have one right value, and does not warn of its own choices."""

from pathlib import Path

import numpy as np
import pytest
import sympy
import torch
from torch import nn

from zarathustra import from_module
from zarathustra.authoring.continuous.executed_text import MARKERS, check_execution
from zarathustra.authoring.continuous.own_code import OwnFile, TrialRound
from zarathustra.authoring.continuous.packing.discovery import list_packable_imports
from zarathustra.authoring.continuous.sizing import choose_size
from zarathustra.authoring.continuous.trial import TorchTrial
from zarathustra.core.findings import Rule
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.formats.versions import EVALUATOR_12, EVALUATOR_13
from zarathustra.scoring.owner_code.packed.rules import RULES
from zarathustra.scoring.owner_code.packed.stubs import StubUsedError
from zarathustra.scoring.owner_code.profiling import Profile, Times
from zarathustra.sdk.evaluation.durability import list_warnings


@pytest.mark.parametrize(
    ("source", "packable"),
    [
        ("import numpy, math, scipy.stats", []),
        ("from datetime import date\nimport calendar", ["calendar", "datetime"]),
        ("def evaluate():\n    from packaging.version import Version", ["packaging.version"]),
        ("import torch, socket, absent, tests\nfrom . import sibling", []),
        ("if __name__ == '__main__':\n    import argparse", []),
    ],
)
def test_only_standard_modules_and_pure_libraries_are_packed_unasked(source, packable):
    assert list_packable_imports(OwnFile(Path("test.py"), source)) == packable


def size_loop(lengths, step_seconds):
    """Return the size of a test whose rounds have made these numbers of calls."""
    rounds = [TrialRound(np.ones(8), [8] * calls, 0.1, 0.1, step_seconds, 0, False, (0, 1)) for calls in lengths]
    architecture = parse_architecture(from_module(nn.Linear(1, 1), torch.zeros(1, 1))[0])
    options = {"has_fixed_calls": False, "wanted_samples": 0, "longest_round_seconds": 0}
    return choose_size(TorchTrial(bytes(32), rounds), architecture, {}, **options)


@pytest.mark.parametrize("step_seconds", [1e-5, 1e-3, 0.1])
def test_check_does_not_warn_of_the_limit_on_calls_that_creation_chose(step_seconds):
    size, slower = size_loop([3] * 16, step_seconds), 2 * step_seconds
    profile = Profile(3, Times(3 * slower, 3 * slower), Times(2 * slower, 2 * slower), deprecation="")

    assert size.effort.times >= min(10_000, 1.5 / step_seconds)
    assert not size.findings
    assert not list_warnings([profile], PythonEvaluator(8, None, calls=size.effort.times, has_goal=True))


def test_tight_limit_gets_a_warning_if_episodes_differ_in_length():
    assert [finding.rule for finding in size_loop([2, 3] * 8, 0.1).findings] == [Rule.FEW_SPARE_CALLS]


@pytest.mark.parametrize(
    ("reward", "rules"),
    [
        (float, []),
        (eval, [Rule.EXECUTES_COMPLETION]),
        (sympy.parse_expr, [Rule.SYMPY_PARSES_COMPLETION]),
        (lambda text: sympy.sympify(text) - eval(text), [Rule.SYMPY_PARSES_COMPLETION, Rule.EXECUTES_COMPLETION]),  # noqa: S307
    ],
)
def test_sympy_is_told_apart_from_the_owners_own_eval(reward, rules):
    assert [finding.rule for finding in check_execution(lambda: reward(MARKERS[0]))] == rules


def test_alarm_of_math_verify_is_ignored_only_by_the_format_for_text():
    signal = RULES[EVALUATOR_13].create_stub("signal")
    signal.signal(signal.SIGALRM, signal.getsignal(signal.SIGALRM))
    assert signal.alarm(5) == 0
    for use in (signal.raise_signal, RULES[EVALUATOR_12].create_stub("signal").alarm):
        with pytest.raises(StubUsedError):
            use(5)
