"""Tests for the corner cases on which `benchmarks.models.costs` times each op. These tests do no timing."""

import pytest

from tests.kit.graphs.corners import build_corners
from zarathustra.formats.architecture import CPU, EXACT
from zarathustra.formats.ops.operations import OPERATIONS


@pytest.mark.parametrize("engine", [CPU, EXACT])
def test_cost_corner_cases_cover_every_op_with_nonzero_work(engine: str) -> None:
    corners = list(build_corners(engine))
    assert {case.op for case, _ in corners} == {
        name for name, one in OPERATIONS.items() if engine == EXACT or not one.needs_bit_exact_engine
    }
    assert all(architecture.work > 0 and architecture.batch_work > 0 for _, architecture in corners)
