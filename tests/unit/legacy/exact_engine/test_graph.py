import numpy as np
import pytest

from tests.kit.graphs.cases import encode
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.legacy.exact_engine.graph import Graph


def build_chain(*ops: str) -> Architecture:
    """Build an architecture that applies the given ops in sequence."""
    names = ["x", *(f"n{index}" for index in range(len(ops)))]
    nodes = [{"id": names[index + 1], "op": op, "in": [names[index]]} for index, op in enumerate(ops)]
    return encode([{"id": "x", "shape": [4]}], nodes)


def test_each_of_two_outputs_is_returned_as_columns() -> None:
    architecture = parse_architecture(
        b"""{"format": "architecture/1", "inputs": [{"id": "x", "shape": [2, 3]}], "outputs": ["all", "part"],
            "nodes": [{"id": "all", "op": "ReLU", "in": ["x"]},
                      {"id": "part", "op": "Slice", "in": ["all"], "args": {"stop": 1}}]}"""
    )
    x = np.arange(12.0).reshape(2, 2, 3)

    outputs = Graph(architecture, {}).run({"x": x})

    assert outputs["all"].tolist() == x.reshape(2, 6).tolist()
    assert outputs["part"].tolist() == x[:, 0].tolist()


def test_sample_order_is_preserved_across_batches() -> None:
    architecture = build_chain("ReLU", "ReLU")
    x = np.arange(6.0 * architecture.batch_size).reshape(-1, 4)

    outputs = Graph(architecture, {}).run({"x": x})

    assert (outputs["n1"] == x).all()


@pytest.mark.parametrize("value", [np.nan, np.inf])
def test_non_finite_output_is_invalid(value: float) -> None:
    with pytest.raises(Invalid, match=r"^not_finite:"):
        Graph(build_chain("ReLU"), {}).run({"x": np.full((3, 4), value)})


def test_output_has_no_negative_zeros() -> None:
    outputs = Graph(build_chain("Flatten"), {}).run({"x": np.full((3, 4), -0.0)})

    assert not np.signbit(outputs["n0"]).any()


def test_run_does_not_modify_the_samples() -> None:
    x = np.linspace(-1, 1, 12).reshape(3, 4)
    before = x.copy()

    Graph(build_chain("Tanh", "Sigmoid", "GELU", "SiLU", "Softmax"), {}).run({"x": x})

    assert (x == before).all()


def test_tiny_values_are_flushed_to_zero() -> None:
    outputs = Graph(build_chain("Flatten"), {}).run({"x": np.full((1, 4), 5e-324)})

    assert outputs["n0"].tolist() == [[0, 0, 0, 0]]
