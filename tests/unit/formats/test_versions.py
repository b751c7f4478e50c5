"""Tests for how JSON and Python evaluators declare the `evaluator/3` format and its level."""

from decimal import Decimal

import pytest

from tests.kit.scoring.artefacts import evaluator
from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.python_evaluator import is_python, parse_python_evaluator
from zarathustra.formats.versions import DECLARATION, EVALUATOR_3, find_format, find_level, find_opt_in_format


def code(*lines: str) -> bytes:
    return "\n".join((*lines, "def evaluate(model, rng): return 0.0")).encode()


def parse(raw: bytes) -> object:
    return parse_python_evaluator(raw) if is_python(raw) else parse_evaluator(raw)


@pytest.mark.parametrize(
    ("raw", "level"),
    [
        (evaluator(format=EVALUATOR_3), "0.001"),
        (evaluator(format=EVALUATOR_3, level=1e-12), "1e-12"),
        (code(DECLARATION), "0.001"),
        (code('"""A "quoted"\n\\""" word."""\r', "# a comment", "import numpy as np", "", DECLARATION), "0.001"),
        (code(f"{DECLARATION}  # noqa", "LEVEL = 2.5e-5  # a large prize"), "0.000025"),
    ],
)
def test_evaluator_3_has_a_constant_significance_level_and_requires_opt_in(raw: bytes, level: str) -> None:
    parse(raw)
    assert (find_level(raw), find_opt_in_format(raw)) == (Decimal(level), EVALUATOR_3)


@pytest.mark.parametrize(
    "raw",
    [
        evaluator(),
        code("LEVEL = 0.0001"),
        code("LEVEL = [1, 2]"),
        code('"""', DECLARATION, '"""'),
        code('"""\\"""', DECLARATION, '"""'),
        code("TEXT = '''", DECLARATION, "'''"),
    ],
)
def test_legacy_evaluator_has_no_significance_level_and_needs_no_opt_in(raw: bytes) -> None:
    parse(raw)
    assert (find_level(raw), find_opt_in_format(raw)) == (None, "")


@pytest.mark.parametrize(
    ("raw", "cause"),
    [
        (evaluator(level=0.001), "unknown"),
        *((evaluator(format=EVALUATOR_3, level=one), "1e-12 to 0.001") for one in (0.0011, 9e-13, 0, "0.001", None)),
        (code(DECLARATION, "LEVEL = 0.01"), "1e-12 to 0.001"),
        (code(DECLARATION, "LEVEL=0.0001"), "on a line of its own"),
        (code(DECLARATION, "LEVEL = 0.001 / 10"), "not a literal value"),
        (code(DECLARATION, "LEVEL = 0.001", "LEVEL = 0.0001"), "set once"),
        (code("SAMPLES = 256", DECLARATION), "among the first imports"),
    ],
)
def test_invalid_or_ambiguous_level_is_rejected_with_the_cause(raw: bytes, cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        parse(raw)


def test_python_evaluator_3_is_not_mistaken_for_json() -> None:
    assert find_format(code(DECLARATION)) == ""  # attesters reject a mismatch only for JSON
