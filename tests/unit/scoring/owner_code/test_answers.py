"""Tests for the model interface that a Python evaluator calls."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SEED, SQUARE, TWO_OUTPUTS, square_parameters, two_output_parameters
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.module_state import BatchType
from zarathustra.formats.parameters import parse_parameters
from zarathustra.legacy.torch_engine.rounds import load_model as load_pinned_model
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import Kind
from zarathustra.scoring.rounds import load_model


def test_outputs_are_returned_in_architecture_order() -> None:
    architecture = parse_architecture(TWO_OUTPUTS)
    tensors = parse_parameters(two_output_parameters(), architecture.tensors)
    model = ModelCallHandler(architecture, load_model(architecture, tensors, SEED), samples=2)
    sign, square = parse_arrays(model.answer(encode_arrays(bytes([Kind.CALL, 0]), [np.array([[-1.0], [2.0]])])), 1)
    assert (sign.tolist(), square.tolist()) == ([[1, 0], [0, 2]], [[1], [4]])


def test_noisy_calls_get_the_same_noise_within_a_round() -> None:
    """Otherwise equal samples would get different outputs in different calls, and a tie would look unstable."""
    architecture = parse_architecture(SQUARE.replace(b"exact", b"cpu"))
    tensors = parse_parameters(square_parameters(), architecture.tensors)
    model = ModelCallHandler(architecture, load_pinned_model(architecture, tensors, SEED), samples=99)
    official, noisy = (encode_arrays(bytes([Kind.CALL, is_noisy]), [np.full((9, 1), 0.7)]) for is_noisy in (0, 1))
    first, again, _, other_round = (model.answer(call) for call in (noisy, noisy, official, noisy))
    assert first == again != other_round


@pytest.mark.parametrize("count", [0, 2])
@pytest.mark.parametrize(("dtype", "returned"), [("float32", "float64"), ("int64", "int64"), ("bool", "bool")])
def test_module_takes_and_returns_its_own_shapes_and_types(dtype: str, returned: str, count: int) -> None:
    graph = parse_architecture(TWO_OUTPUTS)
    compute = load_model(graph, parse_parameters(two_output_parameters(), graph.tensors), SEED)
    module = replace(graph, takes=(BatchType((), "int64"),), returns=(BatchType((2,), dtype), BatchType((), "float32")))
    call = encode_arrays(bytes([Kind.CALL, 0]), [np.array([-1, 1])[:count]])
    sign, square = parse_arrays(ModelCallHandler(module, compute, samples=2).answer(call), 1)
    assert (sign.dtype, sign.tolist(), square.shape) == (returned, [[1, 0], [0, 1]][:count], (count,))
    with pytest.raises(Invalid, match="bad_shape"):
        ModelCallHandler(graph, compute, samples=2).answer(call)
