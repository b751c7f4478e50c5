"""Startup self-test of the float32 inference engine.

An operator whose CPU or compiler rounds differently fails the test, and so never votes with wrong scores.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

import numpy as np

from zarathustra.formats.engines import FLOAT32
from zarathustra.formats.nodes import GraphRules, Input, Node, parse_nodes
from zarathustra.formats.ops.float32_prices import Layout
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.trees import CATEGORICAL, KINDS, LEAF, read_forest
from zarathustra.scoring.float32.graph import VOCABULARY_CHUNK, compute_cross_entropies
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.ops import prepare_input
from zarathustra.scoring.float32.plan import Plan
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.self_test import ALL_OPS, Case, Setup, digest_array, draw, iter_cases, validate_digests

ENGINE: Final = "float32/1"  # appears in reports; changing any digest requires a new name

# Shapes that take other paths through the C kernels than those of ALL_OPS.
WIDE_CASES: Final[Mapping[str, Setup]] = {
    "Linear": ({"in_features": 800, "out_features": 150}, ((800,),)),
    "Conv2d": ({"in_channels": 20, "out_channels": 20, "kernel_size": 3, "padding": 1, "groups": 20}, ((20, 5, 4),)),
    "Attention": ({"size": 64}, ((7, 64), (70, 64), (70, 64))),
}
OPEN_CASES: Final[Mapping[str, Setup | None]] = {
    "Affine": ({"shape": (5, 1)}, ((5, 6),)),
    "Clip": ({"low": -1.0, "high": 0.5}, ((5, 6),)),
    **dict.fromkeys(("Exp", "Log", "Sqrt", "Reciprocal", "Round", "Erf")),
}
_WINDOW: Final = {"kernel": (2, 5), "stride": (2, 1), "before": (1, 4), "after": (0, 2)}
_HIDDEN: Final = {"input_size": 9, "hidden_size": 20}
ARCHITECTURE_3_CASES: Final[Mapping[str, Setup]] = {
    "Conv": ({**_WINDOW, "dilation": (1, 3), "in_channels": 6, "out_channels": 8}, ((6, 5, 12),)),
    "MaxPool": (_WINDOW, ((3, 5, 12),)),
    "StatefulLSTM": (_HIDDEN, ((5, 9), (2, 20))),
    "StatefulGRU": (_HIDDEN, ((5, 9), (1, 20))),
}
_CHANNELS: Final = {"in_channels": 20, "out_channels": 20}
# Ops that are fused into the products before them, and the elementwise ops that have no case of their own.
FUSED_GRAPH: Final[Sequence[tuple[str, str, str, Mapping[str, object]]]] = (
    ("mixed", "Conv2d", "x", {**_CHANNELS, "kernel_size": 1}),
    ("clipped", "Clip", "mixed", {"low": 0, "high": 6}),
    ("filtered", "Conv2d", "clipped", {**_CHANNELS, "kernel_size": 3, "padding": 1, "groups": 20}),
    ("scaled", "Affine", "filtered", {"shape": [1, 1, 1]}),
    ("quotient", "Div", "scaled clipped", {}),
    ("filled", "FillNaN", "quotient", {"value": 1}),
    ("chosen", "Where", "clipped filled scaled", {}),
    ("looked_up", "Lookup", "clipped", {"keys": 2}),
    ("found", "Reshape", "looked_up", {"shape": [20, 5, 11]}),
    ("y", "Add", "chosen found x", {}),
)


def name_engine(kernels: Kernels | None = None) -> str:
    """Run the self-test and return the engine's name for reports. Raises Retry(SANDBOX_UNAVAILABLE) on a mismatch."""
    validate_digests(compute_digests(kernels or load_kernels()), DIGESTS)
    return ENGINE


def compute_digests(kernels: Kernels) -> dict[str, str]:
    with np.errstate(all="ignore"):
        return {name: digest_array(values) for name, values in _run_cases(kernels)}


def _run_cases(kernels: Kernels) -> Iterator[tuple[str, Any]]:
    for prefix, setups in (("", ALL_OPS), ("wide ", WIDE_CASES), ("", OPEN_CASES), ("", ARCHITECTURE_3_CASES)):
        for case in iter_cases(setups, seed=1):
            yield prefix + case.op, _run_case(kernels, case)
    yield "Trees", _run_case(kernels, _build_forest_case(KINDS[1:]))
    yield "numeric Trees", _run_case(kernels, _build_forest_case(KINDS[1::2]))
    yield "oblivious Trees", _run_case(kernels, _build_forest_case(KINDS[1::2], is_oblivious=True))
    yield "wide Trees", _run_case(kernels, _build_forest_case(KINDS[1:], width=2))
    yield "walked Trees", _walk_forest(kernels, _build_forest_case(KINDS[1:]))
    yield "walked numeric Trees", _walk_forest(kernels, _build_forest_case(KINDS[1::2]))
    yield "fused ops", _run_fused_graph(kernels)

    random = np.random.Generator(np.random.Philox(2))
    logits = prepare_input(kernels, 9 * draw(random, (8, VOCABULARY_CHUNK + 9)))
    chunks = [partial(np.take, indices=columns, axis=1) for columns in np.split(range(logits.shape[1]), [-9])]
    yield "next_token", compute_cross_entropies(kernels, chunks, logits, np.arange(8) * 147)


def _run_case(kernels: Kernels, case: Case) -> Any:
    """Run an op as a graph of one node."""
    inputs = [Input(f"x{number}", x.shape[1:], x.dtype == np.int64) for number, x in enumerate(case.inputs)]
    names = tuple(item.id for item in inputs)
    cost = OPEN_OPERATIONS[case.op].measure([item.shape for item in inputs], case.arguments)
    node = Node("y", case.op, names, case.arguments, cost, 0, 0, owner="y", layout=Layout.UNKNOWN)
    plan = Plan(kernels, inputs, [node], ["y"], {f"y.{name}": values for name, values in case.tensors.items()})
    return plan.run(dict(zip(names, case.inputs, strict=True)))["y"]


def _run_fused_graph(kernels: Kernels) -> Any:
    random, inputs = np.random.Generator(np.random.Philox(4)), (Input("x", (20, 5, 11), False),)
    described = [{"id": name, "op": op, "in": sources.split(), "args": args} for name, op, sources, args in FUSED_GRAPH]
    nodes = parse_nodes(described, inputs, GraphRules(FLOAT32, OPEN_OPERATIONS, len(described)))
    specs = {f"{node.id}.{spec.name}": spec for node in nodes for spec in node.cost.tensors}
    tensors = {name: draw(random, spec.shape).astype(np.float32) for name, spec in specs.items()}
    tensors["looked_up.key"] = np.array([0, 1], np.float32)
    return Plan(kernels, inputs, nodes, ["y"], tensors).run({"x": draw(random, (2, 20, 5, 11))})["y"]


def _walk_forest(kernels: Kernels, case: Case) -> Any:
    """Run a forest with the kernel for large trees."""
    return kernels.sum_trees(read_forest(case.arguments, case.tensors), prepare_input(kernels, case.inputs[0]))


def _build_forest_case(kinds: Sequence[int], *, width: int = 1, is_oblivious: bool = False) -> Case:
    """Build a test case of 40 depth-2 trees with these split kinds, and rows with categories, fractions and NaN."""
    random = np.random.Generator(np.random.Philox(3))
    splits = np.resize(np.array(kinds, np.uint8), (40, 3))
    sets = int(np.count_nonzero(splits & CATEGORICAL))
    tensors: dict[str, Any] = {
        "tree_splits": np.full(40, 3, np.int32),
        "kind": np.pad(splits, ((0, 0), (0, 4)), constant_values=LEAF).ravel(),
        "feature": np.arange(120, dtype=np.uint16) % 5,
        "threshold": 4 * draw(random, (120 - sets,)).astype(np.float32),
        "set_bytes": np.ones(sets, np.uint16),
        "members": (random.random(sets) * 256).astype(np.uint8),
        "value": draw(random, (160, width)).astype(np.float32),
    }
    if is_oblivious:  # the third split of each tree repeats the second
        for name, step in (("kind", 7), ("feature", 3), ("threshold", 3)):
            tensors[name][2::step] = tensors[name][1::step]
    rows = np.rint(10 * draw(random, (50, 5))) / 2
    rows[rows < -8] = np.nan
    arguments = {"in_features": 5, "out_features": 2, "depth": 2, "steps": 80, "sets": sets}
    arguments |= {"width": width, "trees": 40, "splits": 120, "member_bytes": sets}
    return Case("Trees", arguments, tensors, [rows])


DIGESTS: Final[Mapping[str, str]] = {
    "Linear": "ca0b1f3d",
    "Conv1d": "3149481d",
    "Conv2d": "a476df44",
    "MaxPool2d": "73382ee4",
    "AvgPool2d": "778b74ec",
    "AdaptiveAvgPool2d": "ead51d41",
    "BatchNorm1d": "d5cad5d7",
    "BatchNorm2d": "064fa3e2",
    "LayerNorm": "94f60a52",
    "Embedding": "d32759fc",
    "PosEmbedding": "e148113b",
    "SelfAttention": "6f47da59",
    "ReLU": "a6525b82",
    "GELU": "fe9e9c2b",
    "SiLU": "371c23c7",
    "Tanh": "29432216",
    "Sigmoid": "0e88eaeb",
    "LeakyReLU": "e0baf8cb",
    "Softmax": "92f9672f",
    "LogSoftmax": "cd00d7d7",
    "Flatten": "184097bb",
    "Reshape": "0e365e70",
    "Transpose": "252bc413",
    "MeanPool": "cd87a3d2",
    "Add": "59719270",
    "Mul": "39f8aa29",
    "Concat": "bed184fc",
    "LSTM": "7907c23f",
    "GRU": "31f0927f",
    "ConvTranspose1d": "0c709267",
    "ConvTranspose2d": "4a36b7a1",
    "GroupNorm": "f83a60f8",
    "Sub": "75e727a8",
    "MatMul": "758f2af3",
    "Slice": "2556f156",
    "Attention": "4f47665c",
    "RMSNorm": "50aa6d17",
    "Rotary": "62b22394",
    "FastGELU": "d0fe8720",
    "wide Linear": "30c76820",
    "wide Conv2d": "8c3e8357",
    "wide Attention": "286903e5",
    "Affine": "f90f8746",
    "Clip": "b5d09e39",
    "Exp": "1c1e8009",
    "Log": "f9359bd2",
    "Sqrt": "298f25ed",
    "Reciprocal": "b0fc5f0c",
    "Round": "5d96e262",
    "Erf": "aff0a709",
    "Conv": "0e270c11",
    "MaxPool": "5de4500c",
    "StatefulLSTM": "2f08a634",
    "StatefulGRU": "700c2da4",
    "Trees": "a58643c2",
    "numeric Trees": "5926b921",
    "oblivious Trees": "639560de",
    "wide Trees": "e89eb20a",
    "walked Trees": "a58643c2",
    "walked numeric Trees": "5926b921",
    "fused ops": "d3ce61d4",
    "next_token": "d5723550",
}
