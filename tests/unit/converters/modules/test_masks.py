"""A module whose outputs are masked with infinity converts, and is really verified."""

import pytest
import torch

from tests.kit.research_modules import Net, weight
from zarathustra import to_torch
from zarathustra.converters.modules import convert_module
from zarathustra.converters.modules.verification import verify
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture

FIRST = torch.arange(4) == 0
X = torch.linspace(-9, 9, 32).cos().view(8, 4)


def build(function):
    torch.manual_seed(0)
    return Net(lambda m, x: function(x + m.shift), shift=weight(4))


def mask(y):
    return y.masked_fill(FIRST, -torch.inf)


@pytest.mark.parametrize(
    "function",
    [
        mask,
        lambda y: y + mask(torch.zeros(4)),
        lambda y: mask(y).log_softmax(1),
        lambda y: y.masked_fill(y < y.mean(1, keepdim=True), -torch.inf),
    ],
)
def test_masked_outputs_stay_infinite(function):
    module = build(function)
    torch.testing.assert_close(to_torch(*convert_module(module, X))(X), module(X))


@pytest.mark.parametrize("other", [lambda y: y.masked_fill(FIRST, -1e9), lambda y: mask(2 * y)])
def test_verification_compares_masked_and_unmasked_outputs(other):
    architecture, _, base = convert_module(build(other), X)
    with pytest.raises(Invalid, match="other outputs"):
        verify(build(mask), [X], parse_architecture(architecture), base)
