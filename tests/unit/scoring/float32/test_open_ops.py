"""Tests for the extra ops of open architectures against NumPy and ONNX Runtime, including special values."""

import math

import numpy as np
import pytest
from onnxruntime import InferenceSession

from tests.kit.onnx_models import build_project, list_inputs
from zarathustra.converters.graph.builder import declare_input, write_model
from zarathustra.converters.graph.shaping import lookup
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import read_model
from zarathustra.formats.ops.contents import validate_tensors
from zarathustra.formats.ops.open_ops import NEW_OPERATIONS
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import NativeKernels, find_libraries, load_kernels
from zarathustra.scoring.float32.open_ops import OPEN_BUILDERS
from zarathustra.scoring.float32.ops import Layer
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.onnx_export import ops as onnx_ops
from zarathustra.scoring.onnx_export.graph import GraphBuilder

SPECIAL = [np.nan, np.inf, -np.inf, 0, 0.5, 1.5, 2.5, -2.5, 1, 3, 88, 89, -40, 1e-9, 1e30, -1e30]
X = np.array([*SPECIAL, *np.linspace(-6, 6, 224)], np.float32).reshape(40, 2, 1, 3)
SCALE, SHIFT = np.array([[[[2]], [[-3e4]]], [[[1e5]], [[0.5]]]], np.float32)
ROWS = np.arange(8, dtype=np.float32).reshape(4, 2)

# Each op's arguments, its tensors and its float64 reference function.
CASES = {
    "Affine": ({"shape": (2, 1, 1)}, {"scale": SCALE, "shift": SHIFT}, lambda x: x * SCALE + SHIFT),
    "Expand": ({"shape": (2, 4, 3)}, {}, lambda x: np.repeat(x, 4, axis=2)),
    "Gather": ({"dim": 3, "count": 4}, {"index": np.array([2, 0, 0, 1], np.int32)}, lambda x: x[..., [2, 0, 0, 1]]),
    "Lookup": (
        {"keys": 3, "width": 2},
        {"key": np.array([-2.5, 0, 3], np.float32), "value": ROWS},
        lambda x: ROWS[np.select([x == -2.5, x == 0, x == 3], [0, 1, 2], 3)],
    ),
    "Clip": ({"low": -1.0, "high": 2.0}, {}, lambda x: np.clip(x, -1, 2)),
    "FillNaN": ({"value": 7.0}, {}, lambda x: np.nan_to_num(x, nan=7, posinf=np.inf, neginf=-np.inf)),
    "Div": ({}, {}, np.divide),
    "Where": ({}, {}, np.where),
    "Exp": ({}, {}, np.exp),
    "Log": ({}, {}, np.log),
    "Sqrt": ({}, {}, np.sqrt),
    "Reciprocal": ({}, {}, lambda x: 1 / x),
    "Round": ({}, {}, np.vectorize(lambda x: round(x, 0))),
    "Erf": ({}, {}, np.vectorize(math.erf)),
}


def test_cases_cover_every_op() -> None:
    assert {*CASES, "Trees"} == NEW_OPERATIONS.keys() <= OPEN_BUILDERS.keys() & onnx_ops.EXPORTERS.keys()


@pytest.mark.parametrize("op", CASES)
def test_engine_and_export_match_the_reference(op: str) -> None:
    given, tensors, reference = CASES[op]
    arguments = {name: kind.default for name, kind in NEW_OPERATIONS[op].arguments.items()} | given
    inputs = {f"x{number}": np.roll(X, 2 * number) for number in range(NEW_OPERATIONS[op].max_inputs)}
    shapes = [X.shape[1:]] * len(inputs)
    cost = NEW_OPERATIONS[op].measure(shapes, arguments)
    validate_tensors(op, arguments, shapes, tensors)
    graph = GraphBuilder()
    names = [graph.add_input(name, np.float32, X.shape[1:]) for name in inputs]
    y = onnx_ops.EXPORTERS[op](graph, onnx_ops.Layer(names, shapes, cost.shape, arguments, tensors))
    graph.add_output("y", y, np.float32, cost.shape)

    with np.errstate(all="ignore"):
        expected = reference(*(x.astype(np.float64) for x in inputs.values())).astype(np.float32)
        found = OPEN_BUILDERS[op](Layer(load_kernels(), op, arguments, tensors))(*inputs.values())
    (exported,) = InferenceSession(graph.serialize({})).run(None, inputs)

    assert {spec.name: spec.shape for spec in cost.tensors} == {name: one.shape for name, one in tensors.items()}
    assert not np.signbit(found[np.abs(found) < 2**-40]).any()
    for result in (found, exported):
        np.testing.assert_allclose(result, expected, rtol=1e-6, atol=2**-40, strict=True)


@pytest.mark.parametrize(
    ("op", "tensor", "values"),
    [
        ("Gather", "index", [0, 1, 2, 3]),
        ("Gather", "index", [0, 1, 2, -1]),
        ("Lookup", "key", [1, 1, 2]),
        ("Lookup", "key", [-0.0, 1, 2]),
        ("Lookup", "key", [1e-20, 1, 2]),
    ],
)
def test_invalid_index_or_key_tensor_is_rejected(op: str, tensor: str, values: list[float]) -> None:
    arguments, tensors, _ = CASES[op]

    with pytest.raises(Invalid, match=op):
        validate_tensors(op, arguments, [X.shape[1:]], tensors | {tensor: np.array(values, tensors[tensor].dtype)})


@pytest.mark.parametrize(("op", "shape"), [("Affine", (3, 1, 3)), ("Expand", (2, 2, 3)), ("Gather", (2, 3))])
def test_input_of_the_wrong_shape_is_rejected(op: str, shape: tuple[int, ...]) -> None:
    with pytest.raises(Invalid, match=r"broadcast|dim"):
        NEW_OPERATIONS[op].measure([shape], CASES[op][0])


@pytest.mark.parametrize("width", [1, 3, 17])
@pytest.mark.parametrize(
    "keys",
    [
        pytest.param([0], id="one"),
        pytest.param(range(400), id="codes"),
        pytest.param([-40, *range(-9, 50, 2), *range(150, 216)], id="codes with gaps"),
        pytest.param(range(2**24 - 31, 2**24 + 1), id="largest codes"),
        pytest.param([*range(30), 30.5], id="one fraction"),
        pytest.param(np.arange(-99, 99) ** 3, id="uneven"),
        pytest.param([-3e38, *range(77), 3e38], id="extreme"),
        pytest.param([-1e9, *np.linspace(1, 1.001, 50)], id="crowded at the end"),
    ],
)
def test_lookup_kernel_matches_the_definition_however_the_keys_are_spread(keys, width: int) -> None:
    keys = np.array(keys, np.float32)
    x = np.concatenate([keys, keys + 1, np.nextafter(keys, -np.inf), np.nextafter(keys, np.inf), [-0.0, *SPECIAL]])
    inputs = list_inputs(x[None])
    values = np.arange((len(keys) + 1) * width, dtype=np.float32).reshape(-1, width)
    y = lookup(declare_input(inputs[0]), keys, values[:-1], default=values[-1])
    parsed = read_model(build_project(inputs, y.shape), write_model({"y": y}))

    builds = [Kernels(), *map(NativeKernels, find_libraries())]
    expected, *found = (Graph(*parsed, kernels).compute({"x0": x[None]})[parsed[0].outputs[0]] for kernels in builds)

    assert (expected[0, : len(keys)] == values[:-1]).all()
    assert all(one.tobytes() == expected.tobytes() for one in found)
