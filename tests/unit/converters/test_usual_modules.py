"""Tests that torch modules can be imported as people write them, with idioms that trouble copying or exporting."""

import io
import threading

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch.nn.utils.rnn import pack_padded_sequence, pad_packed_sequence

from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input

pytestmark = pytest.mark.filterwarnings("ignore")  # the old exporter and `weight_norm` are deprecated
ROWS = torch.randn(8, 6, 2, generator=torch.Generator().manual_seed(0))


def export(module: nn.Module, batch_size: int) -> bytes:
    file = io.BytesIO()
    torch.onnx.export(module.eval(), (ROWS[:batch_size],), file, dynamo=False)  # type: ignore[arg-type]
    return file.getvalue()


def assert_imports(model: object, module: nn.Module) -> None:
    project = build_project([Input("x", (6, 2), False)], tuple(module(ROWS).shape[1:]))
    found = predict(import_model(model, project, outputs="values"), project, ROWS.numpy())
    np.testing.assert_allclose(found, module(ROWS).detach(), atol=1e-5)


def test_module_with_weight_norm_is_copied() -> None:
    module = nn.utils.weight_norm(nn.Conv1d(6, 3, 2))

    copied = copy_module(module)

    assert torch.equal(copied(ROWS), module(ROWS))
    assert copied.weight_v is not module.weight_v


def test_module_that_cannot_be_copied_is_rejected_with_the_cause() -> None:
    module = nn.Linear(2, 2)
    vars(module)["lock"] = threading.Lock()

    with pytest.raises(Invalid, match=r"cannot be copied: .*lock.* Delete the attributes"):
        copy_module(module)


class MaxNormConvolution(nn.Conv1d):
    def forward(self, x: Tensor) -> Tensor:
        self.weight.data = torch.renorm(self.weight.data, p=2, dim=0, maxnorm=0.25)
        return super().forward(x)


@pytest.mark.slow
def test_module_with_weight_norm_and_a_max_norm_constraint_is_imported() -> None:
    module = nn.Sequential(nn.utils.weight_norm(nn.Conv1d(6, 4, 1)), MaxNormConvolution(4, 3, 1))

    assert_imports(module, module)


class Stacking(nn.Module):
    def forward(self, x: Tensor) -> Tensor:
        columns = torch.column_stack([x[:, 0], x[:, 1, 0].relu()])
        return torch.hstack([columns, torch.dstack([columns, -columns]).flatten(1)])


@pytest.mark.slow
def test_module_that_stacks_columns_is_imported() -> None:
    assert_imports(Stacking(), Stacking())


class Decoder(nn.Module):
    """Collects its predictions in a tensor of zeros, whose first axis is either the batch or time."""

    def __init__(self, *, is_batch_first: bool) -> None:
        super().__init__()
        self.cell, self.is_batch_first = nn.GRUCell(2, 2), is_batch_first

    def forward(self, x: Tensor) -> Tensor:
        y, outputs = x[:, 0], torch.zeros((x.size(0), 3, 2) if self.is_batch_first else (3, x.size(0), 2))
        for step in range(3):
            y = self.cell(x[:, step], y)
            outputs[np.s_[:, step] if self.is_batch_first else step] = y
        return outputs if self.is_batch_first else outputs.transpose(0, 1)


@pytest.mark.parametrize("is_batch_first", [True, False])
def test_decoder_that_assigns_its_outputs_is_imported_with_a_fixed_batch_size(is_batch_first: bool) -> None:
    module = Decoder(is_batch_first=is_batch_first)

    assert_imports(export(module, 4), module)


class Packed(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.layer = nn.LSTM(2, 3, batch_first=True, bidirectional=True)

    def forward(self, x: Tensor) -> Tensor:
        lengths = (x[..., 0] > 0).sum(1).clamp(min=1)
        states, (last, _) = self.layer(pack_padded_sequence(x, lengths, batch_first=True, enforce_sorted=False))
        return pad_packed_sequence(states, batch_first=True)[0].sum(1) + torch.cat([last[0], last[1]], 1)


@pytest.mark.slow
def test_packed_sequences_are_rejected_in_a_module_with_an_export_that_works() -> None:
    module = Packed()

    with pytest.raises(Invalid, match=r"pack_padded_sequence.*dynamo=False"):
        assert_imports(module, module)
    assert_imports(export(module, 1), module)
