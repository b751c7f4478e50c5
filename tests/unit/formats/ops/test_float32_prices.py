"""The float32 prices count what a hostile graph really needs. `benchmarks/models/costs.py` measures the times."""

import json
import tracemalloc
from typing import Any

import numpy as np
import pytest

from benchmarks.models.hostile import draw_graphs
from tests.kit.scoring.artefacts import node
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import FLOAT32, FORMAT, Architecture, parse_architecture
from zarathustra.scoring.engines import build_graph


def parse(shape: list[int], *nodes: dict[str, Any]) -> Architecture:
    document = {"format": FORMAT, "engine": FLOAT32, "inputs": [{"id": "x", "shape": shape}], "nodes": nodes}
    return parse_architecture(json.dumps(document | {"outputs": [nodes[-1]["id"]]}).encode())


def test_parse__one_matrix_shared_by_many_nodes__counts_each_copy() -> None:
    first = node("h0", "Linear", "x", in_features=2048, out_features=2048, bias=False)
    shared = [first | {"id": f"h{n}", "in": [f"h{n - 1}"], "weights": "h0"} for n in range(1, 24)]
    assert parse([2048], first, *shared[:-1]).parameters == 2048**2
    with pytest.raises(Invalid, match="too many weights, counted for each use"):
        parse([2048], first, *shared)


def test_parse__one_pixel_with_wide_padding__pays_for_the_padded_copy() -> None:
    window = {"in_channels": 64, "out_channels": 1, "kernel_size": 1, "stride": 64, "padding": 64}
    parsed = parse([64, 1, 1], node("y", "Conv2d", "x", **window))
    assert parsed.work > parsed.live_elements > 64 * 129**2


def test_parse__inputs_in_different_layouts__cost_more_than_in_one() -> None:
    def price(first: dict[str, Any]) -> int:
        return parse([512, 512], first, node("y", "Add", "x", "h")).nodes[-1].work

    assert price(node("h", "Transpose", "x")) > 2 * price(node("h", "ReLU", "x"))


def test_parse__hostile_graphs__bound_the_memory_that_they_allocate() -> None:
    for description, architecture in draw_graphs(FLOAT32, 150):
        if architecture.work + architecture.batch_work < 10**8:
            tensors = {name: np.ones(spec.shape, np.float32) for name, spec in architecture.tensors.items()}
            graph, x = build_graph(architecture, tensors), np.zeros((1, *architecture.inputs[0].shape), np.float32)
            tracemalloc.start()
            graph.run({"x": x})
            _, peak = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            assert peak < 16 * architecture.live_elements + 2**17, description  # four times its float32 values
