"""Tests for ONNX's TopK, gathers and scatters with computed indices, and for rows that a mask selects."""

from typing import Any

import numpy as np
import pytest
from onnx import ModelProto, numpy_helper, parser
from onnx.reference import ReferenceEvaluator

from tests.kit.onnx_models import build_project, compute, list_inputs
from zarathustra.converters.graph.builder import Array, sort_nodes
from zarathustra.converters.onnx import convert_onnx
from zarathustra.core.errors import Invalid

TYPES = {"f": "float", "i": "int64"}
MAX = np.finfo(np.float32).max
# Neighbouring floats whose difference the engine flushes, the usual masks, and ordinary numbers.
SCORES = np.array([1e-9, np.nextafter(np.float32(1e-9), 1), 0, -np.inf, -MAX, np.inf, MAX, -1, 1, 2.5], np.float32)
ELEMENTS = np.array([np.nan, np.inf, -np.inf, *range(-20, 20)], np.float32)


def build(body: str, inputs: dict[str, Array], constants: dict[str, Any]) -> ModelProto:
    """Return a graph without a batch axis. `inputs` has a batch of examples for each input."""
    declared = ", ".join(f"{TYPES[x.dtype.kind]}{list(x.shape[1:])} {name}" for name, x in inputs.items())
    model = parser.parse_model(f'<ir_version: 9, opset_import: ["": 18]> g ({declared}) => (float[] y) {{ {body} }}')
    model.graph.initializer.extend(numpy_helper.from_array(np.asarray(x), name) for name, x in constants.items())
    return model


def run(body: str, inputs: dict[str, Array], **constants: object) -> Array:
    """Convert a graph and run it on the engine. Return a flat row for each sample."""
    batches = list(inputs.values())
    declared = list_inputs(*batches)
    (y,) = convert_onnx(build(body, inputs, constants), build_project(declared)).outputs
    return compute(y, declared, batches).reshape(len(batches[0]), -1)


def assert_matches_reference(body: str, inputs: dict[str, Array], **constants: object) -> None:
    reference: Any = ReferenceEvaluator(build(body, inputs, constants))
    samples = [dict(zip(inputs, sample, strict=True)) for sample in zip(*inputs.values(), strict=True)]
    with np.errstate(invalid="ignore"):
        wanted = [reference.run(None, sample)[0].ravel() for sample in samples]
    np.testing.assert_allclose(run(body, inputs, **constants), wanted, rtol=1e-6, atol=1e-6)


@pytest.mark.parametrize("largest", [0, 1])
@pytest.mark.parametrize(
    ("shape", "axis", "k"), [((1, 8), -1, 2), ((2, 6, 3), 1, 6), ((1, 9), 1, 1), ((2, 21, 3), -2, 5), ((1, 90), 1, 20)]
)
def test_top_k_equals_a_stable_sort(shape: tuple[int, ...], axis: int, k: int, largest: int) -> None:
    random = np.random.default_rng(0)
    x = np.stack([random.choice(random.choice(SCORES, 4), shape) for _ in range(60)])
    body = f"v, i = TopK<axis={axis}, largest={largest}>(x, k) f = Cast<to=1>(i) y = Concat<axis=0>(v, f)"
    along = axis % len(shape) + 1

    values, indices = np.split(run(body, {"x": x}, k=[k]), 2, axis=1)

    order = np.argsort(-x if largest else x, axis=along, stable=True).take(range(k), along)
    np.testing.assert_array_equal(indices, order.reshape(60, -1))
    np.testing.assert_allclose(values, np.take_along_axis(x, order, along).reshape(60, -1), rtol=0, atol=2.0**-40)


@pytest.mark.parametrize("size", [4, 12])
def test_top_k_ranks_probabilities_that_the_engine_flushes_to_zero(size: int) -> None:
    x = np.array([[[-60] * (size - 3) + [-50, 0, -40]]], np.float32)

    found = run("p = Softmax(x) v, i = TopK(p, k) y = Cast<to=1>(i)", {"x": x}, k=[2])

    assert found.tolist() == [[size - 2, size - 1]]


def test_full_sort_needs_few_nodes() -> None:
    inputs = {"x": np.zeros((1, 1, 200), np.float32)}
    model = build("y, i = TopK(x, k)", inputs, {"k": [200]})

    (y,) = convert_onnx(model, build_project(list_inputs(inputs["x"]))).outputs

    assert len(list(sort_nodes([y.node]))) < 50


# The graph, the shapes of the data and the indices, the indices' bounds, and the shape of any updates.
INDEXING = [
    ("y = Gather<axis=1>(x, i)", (2, 5, 3), (2, 2), 5, None),
    ("y = Gather(x, i)", (150, 2), (3,), 150, None),
    ("y = GatherND(x, i)", (3, 4, 2), (5, 2), (3, 4), None),
    ("y = GatherND<batch_dims=1>(x, i)", (3, 4, 2), (3, 2, 1), 4, None),
    ("y = GatherElements<axis=1>(x, i)", (2, 4, 3), (2, 5, 3), 4, None),
    ("e = Expand(i, wide) y = GatherElements<axis=1>(x, e)", (2, 4, 3), (2, 2, 1), 4, None),
    ("e = Expand(i, wide) y = GatherElements<axis=1>(x, e)", (2, 4, 3), (2, 1, 1), 4, None),
    *(
        (f'{start}<{axis}reduction="{reduction}">(x, {name}, u)', *shapes)
        for reduction in ("none", "add")
        for start, axis, name, *shapes in [
            ("y = ScatterND", "", "i", (3, 2, 2), (5, 2), (3, 2), (5, 2)),
            ("y = ScatterElements", "axis=1, ", "i", (3, 4), (2, 5), 4, (2, 5)),
            ("e = Expand(i, wide) y = ScatterElements", "axis=1, ", "e", (2, 4, 3), (2, 2, 1), 4, (2, 2, 3)),
        ]
    ),
]


@pytest.mark.parametrize("constant", ["", "x", "i"])
@pytest.mark.parametrize("case", INDEXING, ids=lambda case: case[0])
def test_indexing_matches_the_reference_and_keeps_nan_in_its_place(case: tuple[Any, ...], constant: str) -> None:
    body, data, indices, bounds, updates = case
    random = np.random.default_rng(0)
    inputs = {
        "x": random.choice(ELEMENTS, (30, *data)),
        "i": random.integers(np.negative(bounds), bounds, (30, *indices)),
    }
    inputs |= {"u": random.choice(ELEMENTS[:12], (30, *updates))} if updates else {}
    constants = {constant: inputs.pop(constant)[0]} if constant else {}
    if constant == "x" and not updates:  # a model file stores only finite numbers
        constants["x"] = np.nan_to_num(constants["x"])

    assert_matches_reference(body, inputs, wide=[2, 2, 3], **constants)


def test_weights_too_long_for_one_lookup_can_be_indexed() -> None:
    weights = np.random.default_rng(0).standard_normal((2, 300, 250)).astype(np.float32)
    body = "w = Gather(weights, i) y = ReduceMax<keepdims=0>(w, last)"

    assert_matches_reference(body, {"i": np.array([[[1]], [[-2]]])}, weights=weights, last=[-1])


SELECT = "c = Gather<axis=1>(x, zero) m = Greater(c, limit) n = NonZero(m) p = Transpose(n) r = GatherND(x, p)"
TOKENS = {"x": np.random.default_rng(0).standard_normal((40, 3, 3)).astype(np.float32)}
CONSTANTS = {"zero": 0, "first": [0], "last": [1], "limit": np.float32(0), "flat": [-1], "w": TOKENS["x"][0]}


@pytest.mark.parametrize(
    "body",
    [
        "u = MatMul(r, w) y = ScatterND(x, p, u)",
        'u = Softmax<axis=1>(r) y = ScatterND<reduction="add">(x, p, u)',
        "a = Gather<axis=1>(r, first) b = Sqrt(a) u = Mul(b, r) y = ScatterND(w, p, u)",  # NaN in the other rows
        "a = ReduceMax(r, last) b = ArgMax<axis=1>(x) i = GatherND(b, p) u = Mul(a, r) y = ScatterND(x, i, u)",
    ],
)
def test_selected_rows_are_computed_and_written_back(body: str) -> None:
    has_rows = (TOKENS["x"][:, :, 0] > 0).any(axis=1)  # ONNX's reference fails on an empty selection

    assert_matches_reference(f"{SELECT} {body}", {"x": TOKENS["x"][has_rows]}, **CONSTANTS)


def test_squeezing_a_longer_axis_does_nothing_as_in_torch() -> None:
    found = run(f"{SELECT} s = Squeeze(r, last) u = Neg(s) y = ScatterND(x, p, u)", TOKENS, **CONSTANTS)

    x = TOKENS["x"]
    np.testing.assert_array_equal(found.reshape(x.shape), np.where(x[..., :1] > 0, -x, x))


@pytest.mark.parametrize(
    "body",
    [
        "y = ReduceSum(r, first)",
        "a = ReduceMean(r) u = Sub(r, a) y = ScatterND(x, p, u)",
        "u = Softmax<axis=0>(r) y = ScatterND(x, p, u)",
        "u = CumSum(r, zero) y = ScatterND(x, p, u)",
        "u = Add(r, x) y = ScatterND(x, p, u)",
        "t = Transpose(r) u = Mul(r, t) y = ScatterND(x, p, u)",
        "t = Transpose(r) y = MatMul(t, r)",
        "u = Slice(r, first, last, first) y = ScatterND(x, p, u)",
        "s = Shape(r) k = Gather(s, zero) f = Cast<to=1>(k) y = Mul(x, f)",
        "o = Less(c, limit) q = NonZero(o) t = Transpose(q) y = ScatterND(x, t, r)",
        "y = Identity(r)",
    ],
)
def test_selected_rows_cannot_be_mixed_counted_or_returned(body: str) -> None:
    with pytest.raises(Invalid, match=r"depends on the (model's )?input"):
        run(f"{SELECT} {body}", TOKENS, **CONSTANTS)
