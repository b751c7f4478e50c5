"""Tests that each op of the exact engine matches torch's float64 layer, up to the rounding of its operands."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.graphs.cases import CASES, WIDE, build_architecture, draw
from tests.kit.graphs.corners import Case
from zarathustra.formats.architecture import CPU
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.legacy.exact_engine.graph import Graph
from zarathustra.legacy.exact_engine.ops import BUILDERS
from zarathustra.legacy.torch_engine.rounds import build_official, run_module

TOLERANCE = 1e-5  # relative to the largest output
WIDE_TOLERANCE = 1e-4  # for sums of 65,536 terms, which share 53 bits


def test_every_op_has_a_builder() -> None:
    assert BUILDERS.keys() == OPERATIONS.keys() == {case.op for case in CASES}


@pytest.mark.parametrize("case", CASES, ids=str)
def test_op_is_close_to_the_float64_reference_for_small_values(case: Case) -> None:
    architecture = build_architecture(case)
    is_wide = any(WIDE in shape for shape in case.shapes)
    tensors, inputs = draw(architecture, lambda x, _: x / 4, np.random.default_rng(1), 2 if is_wide else 9)

    (found,) = Graph(architecture, tensors).run(inputs).values()

    (expected,) = run_module(build_official(replace(architecture, engine=CPU), tensors), inputs).values()
    tolerance = WIDE_TOLERANCE if is_wide else TOLERANCE
    np.testing.assert_allclose(found, expected, rtol=0, atol=tolerance * np.abs(expected).max())
