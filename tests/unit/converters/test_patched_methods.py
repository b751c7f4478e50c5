"""A copy of a module whose instance has its own `forward` keeps that function, but uses its own weights."""

from functools import partial
from types import MethodType

import pytest
import torch
from torch import nn

from zarathustra.authoring.continuous.torch_model import TorchModel, apply_call
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.converters.torch_utils import copy_module

X = torch.ones(1, 1)
PATCHES = {
    "method": lambda layer, plain: MethodType(lambda _self, x: 2 * plain(x), layer),
    "closure": lambda layer, _plain: lambda x: 2 * x @ layer.weight,
    "default": lambda layer, _plain: lambda x, weight=layer.weight: 2 * x @ weight,
    "keyword": lambda _layer, plain: lambda x, *, inner=plain: 2 * inner(x),
    "partial": lambda layer, plain: partial(lambda _self, x: 2 * plain(x), layer),
    "decorated": lambda _layer, plain: torch.enable_grad()(lambda x: 2 * plain(x)),
    "global": lambda _layer, plain: eval("lambda x: sum(plain(x) for _ in 'ab')", {"plain": plain}),  # noqa: S307
}


@pytest.mark.parametrize("patch", PATCHES)
def test_copy_of_a_copy_computes_with_its_own_weights(patch):
    layer = nn.Linear(1, 1, bias=False)
    layer.forward = PATCHES[patch](layer, layer.forward)
    first = copy_module(nn.Sequential(layer))
    modules = [layer, first, copy_module(first)]
    for value, module in enumerate(modules):
        nn.init.constant_(next(module.parameters()), value)
    assert [module(X).item() for module in modules] == [0, 2, 4]


def test_call_keeps_its_own_arguments_and_evaluation_mode():
    layer = nn.Dropout(1.0)
    layer.forward = PATCHES["method"](layer, layer.forward)
    called = apply_call(layer, lambda module, left, right: module(left) + right)
    assert TorchModel(called).names == ["left", "right"]
    assert copy_for_evaluation(called)(X, X).item() == 3
