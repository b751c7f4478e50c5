"""Research modules go through conversion, training in both classes, the operators' engine, and back."""

import numpy as np
import onnxruntime
import pytest
import torch
from torch.utils._pytree import tree_leaves

from tests.kit.research_modules import MODULES
from zarathustra import to_torch
from zarathustra.converters.modules import convert_module
from zarathustra.converters.modules.loading import load_into
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.model_file import read_model
from zarathustra.kinds.export import export_model
from zarathustra.scoring.engines import build_graph


def backpropagate(module, batch):
    module.zero_grad()
    sum((one - 1).square().mean() for one in tree_leaves(module(*batch)) if one.requires_grad).backward()
    return {name: one.grad for name, one in module.named_parameters() if one.grad is not None}


def train(module, batch):
    for name, gradient in backpropagate(module.train(), batch).items():
        module.get_parameter(name).data -= 0.02 * gradient.sgn()
    return module.eval()


def assert_operators_agree(module, batch, architecture, weights, base):
    samples = {
        item.id: x.double().numpy().reshape(-1, *item.shape) for item, x in zip(architecture.inputs, batch, strict=True)
    }
    found = build_graph(*read_model(architecture, weights, base)).run(samples).values()
    for ours, shape, theirs in zip(found, architecture.returned_shapes, tree_leaves(module(*batch)), strict=True):
        np.testing.assert_allclose(ours.reshape(-1, *shape), theirs.detach().double().numpy(), 1e-4, 1e-4, strict=True)


def assert_onnx_agrees(module, batch, architecture, weights, base):
    session = onnxruntime.InferenceSession(export_model(*read_model(architecture, weights, base), None))
    inputs = [(x.float() if x.is_floating_point() else x).numpy() for x in batch]
    found = session.run(None, {item.id: x for item, x in zip(architecture.inputs, inputs, strict=True)})
    torch.testing.assert_close(list(map(torch.tensor, found)), tree_leaves(module(*batch)), rtol=1e-4, atol=1e-4)


@pytest.mark.parametrize(
    ("name", "ops"),
    [
        ("u_net", {"BatchNorm2d", "GroupNorm", "ConvTranspose2d"}),
        ("tied_transformer", {"Attention", "LayerNorm"}),
        ("recurrent", {"StatefulGRU", "StatefulLSTM"}),
        ("fno_1d", {"Conv1d"}),
        ("stencil", {"Linear"}),
    ],
)
def test_layers_store_their_weights_in_the_engines_fast_ops(name, ops):
    found = {node.op for node in parse_architecture(convert_module(*MODULES[name]()).architecture).nodes}

    assert ops <= found
    assert "MatMul" not in found


@pytest.mark.filterwarnings("error:the module has")
@pytest.mark.parametrize("name", MODULES)
def test_module_is_trained_in_both_classes_and_loaded_back(name):
    original, example = MODULES[name]()
    raw, weights, base = convert_module(original, example)
    architecture = parse_architecture(raw)
    own, batch = MODULES[name](seed=1)
    load_into(own, raw, weights, base)
    assert_operators_agree(original, batch, architecture, weights, base)

    expected, found = backpropagate(own, batch), backpropagate(to_torch(raw, weights, base), batch)
    torch.testing.assert_close({key: found[key] for key in expected}, expected, rtol=1e-3, atol=1e-4, check_dtype=False)

    second = encode_weights(train(own, batch).state_dict(), architecture, base)
    assert_operators_agree(own, batch, architecture, second, base)

    equivalent = train(to_torch(raw, second, base), batch)
    third = encode_weights(equivalent.state_dict(), architecture, base)
    load_into(original, raw, third, base)
    assert_onnx_agrees(equivalent, batch, architecture, third, base)
    assert len({weights, second, third}) == 3
    assert_operators_agree(equivalent, batch, architecture, third, base)
    assert_operators_agree(original, batch, architecture, third, base)
