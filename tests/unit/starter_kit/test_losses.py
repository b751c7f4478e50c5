"""Tests the training loss that a starter script gets."""

from dataclasses import replace

import pytest

from tests.kit.scoring.artefacts import SQUARE, evaluator
from zarathustra.core.errors import Invalid
from zarathustra.formats.spec import ProjectSpec
from zarathustra.starter_kit.training import write_losses


def test_evaluator_of_unknown_outputs_is_invalid():
    spec = ProjectSpec(architecture=SQUARE, evaluator=evaluator())
    goals = [replace(spec.evaluator.goals[0], output=name) for name in ("first", "second")]
    with pytest.raises(Invalid, match="an output that the architecture lacks"):
        write_losses(spec.architecture, goals)
