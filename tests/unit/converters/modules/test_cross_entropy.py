"""Cross-entropy over a vocabulary converts in each of its usual spellings, for long rows too."""

import numpy as np
import pytest
import torch
from safetensors.torch import save
from torch import nn
from torch.nn import functional

from tests.kit.research_modules import Net
from zarathustra import to_torch
from zarathustra.converters.modules import convert_module
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.model_file import read_model
from zarathustra.scoring.engines import build_graph


def transposed(logits, labels):
    return functional.cross_entropy(logits.transpose(1, 2), labels, reduction="none")


def flattened(logits, labels):
    return functional.cross_entropy(logits.flatten(0, 1), labels.flatten(), reduction="none").view(labels.shape)


def gathered(logits, labels):
    return -logits.log_softmax(2).gather(2, labels.clamp(min=1)[..., None])[..., 0]


def masked(logits, labels):
    return transposed(logits.masked_fill(torch.arange(logits.shape[2]) == 7, -torch.inf), labels)


def check(loss, *, positions: int, classes: int) -> None:
    torch.manual_seed(0)
    module = Net(lambda m, x, labels: loss(m.head(x), labels), head=nn.Linear(3, classes))
    x, labels = torch.randn(2, positions, 3), torch.randint(8, classes, (2, positions))
    labels[0, :3] = torch.tensor([0, classes - 1, -100])

    files = convert_module(module, (x, labels))

    graph = build_graph(*read_model(parse_architecture(files.architecture), files.weights, files.base))
    found = graph.run({"x0": x.numpy(), "x1": labels.numpy()})["y"]
    np.testing.assert_allclose(found, module(x, labels).detach(), rtol=1e-5)
    equivalent = to_torch(*files)
    for model in (module, equivalent):
        model(x, labels).mean().backward()
    torch.testing.assert_close(equivalent.head.weight.grad, module.head.weight.grad)


@pytest.mark.parametrize("loss", [transposed, flattened, gathered, masked])
def test_loss_and_gradient_equal_those_of_torch(loss, monkeypatch):
    monkeypatch.setattr("zarathustra.converters.modules.ops.MAX_PICKED", 2 * 1_031)  # the last part has one row
    check(loss, positions=5, classes=1_031)


@pytest.mark.slow
def test_row_can_have_128_positions_of_gpt2():
    check(transposed, positions=128, classes=50_257)


@pytest.mark.parametrize("classes", [10, 1_031])
def test_huge_equal_logits_do_not_round_the_loss_away(classes):
    module = Net(lambda m, x, labels: transposed(1e3 * m.head(x), labels), head=nn.Linear(1, classes, bias=False))
    x, labels = torch.rand(2, 3, 1), torch.randint(classes, (2, 3))
    files = convert_module(module, (x / 1e3, labels))
    hostile = save({"head.weight": torch.full((classes, 1), 1e3)})

    graph = build_graph(*read_model(parse_architecture(files.architecture), hostile, files.base))

    np.testing.assert_allclose(
        graph.run({"x0": 1e3 * x.numpy(), "x1": labels.numpy()})["y"], np.log(classes), rtol=1e-5
    )
