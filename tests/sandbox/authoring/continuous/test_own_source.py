"""Tests that the published evaluator is the owner's test, however the owner's file is written."""

from textwrap import dedent

import pytest

from tests.kit.owned_projects import OwnedProject, build_linear
from zarathustra.core.errors import Invalid

# Every name and string here is one that operators or the wrapper use too. The loss of a model that returns 0 is 24.
COLLIDING = '''
    """A docstring that stays first."""
    from __future__ import (
        annotations,
    )
    from zarathustra.formats.versions import EVALUATOR_3
    SAMPLES = 6
    _np = _adapt = own_evaluate = 1; DIFFERENCE_RANGE: int = 1 + 1
    DATA = "ACGT"
    TRAINING_LOSS = "squared error"
    PROMPT = """RAW DATA, LOG LEVEL:
    def evaluate
    from __future__ import annotations
    """

    def evaluate(model, rng, depth=1):
        if depth:
            return evaluate(model, rng, depth - 1)
        assert PROMPT.split() == ("RAW DA" "TA, LOG LEV" "EL: def evaluate from __future__ import annotations").split()
        assert (f"{SAMPLES=}", globals()["SAM" "PLES"], len(TRAINING_LOSS)) == ("SAM" "PLES=6", 6, 13)
        x = rng.uniform(0.5, 1, (64, 1))
        return abs(model(input=x) - x) / x * SAMPLES * len(DATA) * _np * _adapt * own_evaluate * DIFFERENCE_RANGE / 2
'''
LINE = """
def evaluate(model, rng):
    x = rng.uniform(0.5, 1, (64, 1))
    return abs(model(x) - x) * {factor}
"""


def test_owners_names_and_strings_keep_their_values_for_operators(tmp_path):
    project = OwnedProject(tmp_path, COLLIDING, build_linear(0), goal=1, best=0)

    assert project.draft.operator_score == pytest.approx(24, rel=1e-5)
    assert project.files.spec.python_evaluator.samples == 64
    assert b'\nTRAINING_LOSS = "' not in project.files.evaluator  # which would choose the contributors' loss


def test_ordinary_file_is_published_unchanged(tmp_path):
    source = f"SAMPLES = 6\nCALLS = 1\n{LINE.format(factor='SAMPLES')}"

    published = OwnedProject(tmp_path, source, build_linear(0), goal=1, best=0).files.evaluator.decode()

    assert published.partition("\n")[2].startswith(source)


@pytest.mark.parametrize(
    ("source", "message"),
    [
        (LINE.format(factor="(1 + 1e-9 * len(globals()))"), "`evaluate` of evaluator.py gives other results"),
        (LINE.format(factor=1) + "def generate(rng, n): return rng.random(n) * len(globals())", "`generate` of"),
        ("isinstance = 2" + LINE.format(factor="isinstance"), "fails .* do not redefine a built-in name"),
        (LINE.format(factor=1) + "def _scaled_losses(model, rng): ...", "is a published evaluator"),
    ],
)
def test_file_that_the_wrapper_would_change_is_refused(tmp_path, source, message):
    with pytest.raises(Invalid, match=message):
        OwnedProject(tmp_path, dedent(source), build_linear(0), goal=0.1, best=0)
