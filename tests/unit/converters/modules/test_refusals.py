"""Modules that operators would score differently are refused, with the cause."""

import random

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F  # noqa: N812

from tests.kit.research_modules import MODULES, Net
from zarathustra import Invalid
from zarathustra.converters.modules import convert_module

BATCH = torch.linspace(-1, 1, 12).reshape(3, 4)


def accumulate(m, y):
    m.state = getattr(m, "state", 0) + 1
    return y * m.state


@pytest.mark.parametrize(
    ("finish", "message"),
    [
        (lambda _, y: y if y.sum() > 0 else -y, r"if y.sum\(\) > 0 .*test_refusals.py, line \d+.*torch.where"),
        (lambda m, y: y * m.layer.bias[0].item(), "Python or NumPy value"),
        (lambda _, y: y + torch.tensor(y.detach().numpy()), "numpy in .*Python or NumPy value"),
        (lambda _, y: y + y[y > 99].sum(), "number of selected elements"),
        (lambda _, y: y + len((y > 99).nonzero()), "number of selected elements"),
        (lambda _, y: F.one_hot(y.argmax(1)), "Pass `num_classes`"),
        (lambda _, y: y.digamma(), "digamma in .*elementary functions"),
        (lambda _, y: torch.linalg.eigvalsh(y.view(-1, 2, 2)), "lacks this matrix function"),
        (lambda _, y: F.max_pool1d(y, 2, return_indices=True)[1], "only the first result"),
        (lambda _, y: F.dropout(y, 1e-9), "F.dropout.*random in evaluation mode"),
        (lambda _, y: y + 1e-9 * torch.randn_like(y), "random in evaluation mode"),
        (lambda _, y: y + 1e-9 * y.clone().exponential_(), "random in evaluation mode"),
        (lambda _, y: y + 1e-9 * torch.rand([]), "random in evaluation mode"),
        (lambda _, y: y if torch.rand([]) < 2 else -y, "random in evaluation mode"),
        (lambda _, y: y + 1e9 * random.random(), "called again"),
        (accumulate, "called again"),
        (lambda _, y: y - y.mean(), "rest of the batch"),
        (lambda _, y: y.cumsum(0), "rest of the batch"),
        (lambda _, y: y / len(y), "rest of the batch"),
        (lambda _, y: F.batch_norm(y, None, None, training=True), "rest of the batch"),
        (lambda _, y: y * 1e-20 * 1e20, "below 1e-12"),
        (lambda m, y: y + m.zero * 1e-20 * 1e20, "once its weights change"),
        (lambda _, y: (1e6 * y, y * 1e-20), "below 1e-12"),
        (lambda _, y: y / 0, "NaN or infinity"),
        (lambda _, y: y.T, "needs a row for each"),
        (lambda _, y: (y, (y, y)), r"not \(Tensor, tuple\)"),
        (lambda _, y: 1j * y, "view_as_real"),
        (lambda _, y: y.view(3, 4), r"y.view\(3, 4\).*batch of any size"),
        (lambda _, y: torch.ones_like(y), "no output depends on a trainable parameter"),
    ],
)
def test_module_is_refused_with_the_cause(finish, message):
    torch.manual_seed(0)
    module = Net(lambda m, x: finish(m, m.layer(x)), layer=nn.Linear(4, 4), zero=nn.Parameter(torch.zeros(4)))

    with pytest.raises(Invalid, match=message):
        convert_module(module, BATCH)


@pytest.mark.parametrize(
    ("module", "example", "message"),
    [
        (nn.Linear, BATCH, "expected an instance"),
        (nn.ReLU(), BATCH, "no trainable parameters"),
        (nn.LazyLinear(1), BATCH, "lazy layers"),
        (nn.Sequential(nn.Linear(4, 1), nn.RReLU()), BATCH, "in RReLU"),
        (nn.Linear(4, 1), BATCH[0], "first axis of each input"),
        (nn.Linear(4, 1), BATCH[:0], "a row for each sample"),
        (nn.Linear(4, 1), (BATCH, BATCH[:1]), "equally many rows"),
        (nn.Linear(4, 1), 1j * BATCH, "Pass real numbers"),
        (nn.Linear(4, 1), np.full((1, 4), 2**30), "float32 would round"),
    ],
)
def test_bad_argument_is_refused(module, example, message):
    with pytest.raises(Invalid, match=message):
        convert_module(module, example)


def test_conversion_is_repeatable_and_changes_neither_the_module_nor_the_random_state():
    module, (batch,) = MODULES["u_net"]()
    state, seed = {name: one.clone() for name, one in module.train().state_dict().items()}, torch.get_rng_state()

    with torch.inference_mode():
        assert convert_module(module, batch) == convert_module(module, np.zeros((1, 2, 8, 8)))

    assert module.training
    torch.testing.assert_close((dict(module.state_dict()), torch.get_rng_state()), (state, seed), rtol=0, atol=0)
