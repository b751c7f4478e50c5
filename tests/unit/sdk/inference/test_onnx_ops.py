"""Tests that every exported op gives the same outputs in ONNX Runtime as in the exact engine."""

from typing import Any

import numpy as np
import onnx
import pytest
from onnxruntime import InferenceSession

from tests.kit.graphs.cases import CASES, KINDS, build_architecture, draw
from tests.kit.graphs.corners import Case
from tests.kit.scoring.artefacts import architecture, node
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.kinds.export import export_network
from zarathustra.legacy.exact_engine.graph import Graph
from zarathustra.scoring.onnx_export.ops import EXPORTERS

TRANSPOSED = {"in_channels": 2, "out_channels": 4, "kernel_size": 3}
CORNERS = [
    Case("Attention", {"size": 4, "causal": True}, ((7, 24), (7, 8), (7, 8))),
    Case("AvgPool2d", {"kernel_size": 4, "stride": 3, "padding": 2}, ((2, 8, 9),)),
    Case("Concat", {"dim": 2}, ((2, 3), (2, 5))),
    Case("ConvTranspose1d", {**TRANSPOSED, "dilation": 3, "output_padding": 2}, ((2, 5),)),
    Case(
        "ConvTranspose2d", {**TRANSPOSED, "stride": 2, "dilation": 3, "output_padding": 2, "padding": 1}, ((2, 4, 5),)
    ),
    Case("GroupNorm", {"num_groups": 2, "num_channels": 8}, ((8,),)),
    Case("GroupNorm", {"num_groups": 3, "num_channels": 6}, ((6, 3, 5),)),
    Case("LeakyReLU", {"negative_slope": 1}, ((9,),)),
    Case("LSTM", {"input_size": 3, "hidden_size": 4, "bias": False}, ((1, 3),)),
    Case("RMSNorm", {"normalized_shape": 5, "eps": 1}, ((5,),)),
    Case("Slice", {"dim": 2, "start": 1, "stop": 6, "step": 2}, ((3, 6),)),
    Case("Transpose", {"a": 1, "b": 1}, ((3, 6),)),
]


def assert_same_outputs(parsed: Architecture) -> bytes:
    tensors, samples = draw(parsed, KINDS["plain"], np.random.default_rng(1), 3)
    exported = export_network(parsed, tensors)
    onnx.checker.check_model(exported, full_check=True)
    session = InferenceSession(exported)
    inputs: dict[str, Any] = {name: x.astype(np.float32) if x.dtype.kind == "f" else x for name, x in samples.items()}
    expected = Graph(parsed, tensors).run(
        inputs | {n: x.astype(float) for n, x in inputs.items() if x.dtype.kind == "f"}
    )

    for rows in (3, 1):
        outputs = session.run(parsed.outputs, {name: x[:rows] for name, x in inputs.items()})
        for name, shape, found in zip(parsed.outputs, parsed.output_shapes, outputs, strict=True):
            wanted = expected[name][:rows].reshape(rows, *shape)
            assert found.shape == wanted.shape
            np.testing.assert_allclose(found, wanted, rtol=0, atol=1e-4 * np.abs(wanted).max())
    return exported


def test_every_op_has_an_exporter_and_a_test_case() -> None:
    assert EXPORTERS.keys() >= OPERATIONS.keys() == {case.op for case in CASES}


@pytest.mark.parametrize("case", [*CASES, *CORNERS], ids=str)
def test_exported_op_matches_the_exact_engine(case: Case) -> None:
    assert_same_outputs(build_architecture(case))


def test_tied_weights_are_exported_once_for_two_outputs() -> None:
    nodes = [
        node("tokens", "Embedding", "x", num_embeddings=500, embedding_dim=32),
        node("y", "Linear", "tokens", in_features=32, out_features=500, bias=False) | {"weights": "tokens"},
    ]
    inputs = [{"id": "x", "shape": [4], "dtype": "int64"}]

    exported = assert_same_outputs(parse_architecture(architecture(nodes, inputs=inputs, outputs=["y", "tokens"])))

    assert len(exported) < 1.1 * 4 * 500 * 32
