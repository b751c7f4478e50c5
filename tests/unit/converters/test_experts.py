"""Tests that a mixture of experts can be imported, however its router is written."""

from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn

from tests.kit.experts import ROUTERS, Mixture, export, mixtral
from tests.kit.onnx_models import build_project, predict
from tests.kit.sizes import slow_except
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input

pytestmark = pytest.mark.filterwarnings("ignore")

TABLE, SEQUENCES = (np.random.default_rng(0).standard_normal((64, *shape), np.float32) for shape in ((5,), (3, 5)))
SAMPLES = pytest.mark.parametrize(
    "rows", [pytest.param(TABLE, id="table", marks=pytest.mark.slow), pytest.param(SEQUENCES, id="sequences")]
)
TRACEABLE = [name for name in ROUTERS if name != mixtral.__name__]  # the old exporter gets `index_add_` wrong


def run_imported(model: Any, rows: np.ndarray) -> np.ndarray:
    project = build_project([Input("x", rows.shape[1:], False)], (3,))
    return predict(import_model(model, project, rows=rows), project, rows)


def assert_imports(model: Any, module: nn.Module, rows: np.ndarray) -> None:
    np.testing.assert_allclose(run_imported(model, rows), module(torch.from_numpy(rows)).detach(), atol=1e-5)


@SAMPLES
@pytest.mark.parametrize("is_dynamic", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("router", slow_except(TRACEABLE, "scatter", "indexed_outputs", "masked_loop"))
def test_traced_mixture_predicts_the_same(router: str, is_dynamic: bool, rows: np.ndarray) -> None:
    module = Mixture(router)
    example = torch.from_numpy(rows).repeat_interleave(2, 0)  # the exporter fixes a count of exactly one selected row

    assert_imports(export(module, example, is_dynamic=is_dynamic), module, rows)


@pytest.mark.slow
@pytest.mark.parametrize("router", ROUTERS)
def test_mixture_predicts_the_same_as_a_module_and_from_the_new_exporter(router: str) -> None:
    module = Mixture(router)

    assert_imports(module, module, TABLE)
    for is_dynamic in (False, True):
        exported = export(module, torch.from_numpy(SEQUENCES[:4]), dynamo=True, is_dynamic=is_dynamic)
        assert_imports(exported, module, SEQUENCES)


def test_trace_with_a_fixed_number_of_selected_rows_is_rejected_with_advice() -> None:
    with pytest.raises(Invalid, match="export with dynamo=True"):
        run_imported(export(Mixture("mixtral"), torch.from_numpy(TABLE), is_dynamic=True), TABLE)


class Router(nn.Module):
    """A top-1 router that reads its scores from the first two columns."""

    def forward(self, x: Tensor) -> Tensor:
        return torch.eye(3)[x[:, :2].argmax(1)] * x[:, 2:3].sign()


def test_near_tie_may_flip_a_router_on_a_few_rows_only() -> None:
    rows, model = TABLE.copy(), export(Router(), torch.from_numpy(TABLE), is_dynamic=True)
    rows[0, :3] = 2.0**-20, 2.0**-20 + 2.0**-42, 1  # the engine flushes the difference, and picks the first

    assert run_imported(model, rows)[0].argmax() == 0 != Router()(torch.from_numpy(rows))[0].argmax()
    rows[:8] = rows[0]
    with pytest.raises(Invalid, match="differs from the original on 8 of 64 rows"):
        run_imported(model, rows)


def test_one_wrong_row_without_a_near_tie_is_rejected() -> None:
    rows, model = TABLE.copy(), export(Router(), torch.from_numpy(TABLE), is_dynamic=True)
    rows[0] = 1, 2, 2.0**-50, 0, 0  # the engine flushes the third column, which gives the output its sign

    with pytest.raises(Invalid, match="differs from the original on 1 of 64 rows"):
        run_imported(model, rows)
