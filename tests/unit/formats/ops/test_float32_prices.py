"""Tests that float32 cost estimates cover adversarial graphs. `benchmarks/models/search.py` does the timing."""

import json
from random import Random
from typing import Any

import numpy as np
import pytest

from tests.kit.graphs.extremes import EXTREMES, build_chain, keep_slices
from tests.kit.graphs.hostile import OPS, Genes, build_model
from tests.kit.graphs.search import Case, draw_case, measure_bytes
from tests.kit.graphs.weights import build_file
from tests.kit.scoring.artefacts import node
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import FLOAT32, FORMAT, Architecture, parse_architecture
from zarathustra.formats.nodes import Input
from zarathustra.formats.work import MAX_ROUND_ELEMENTS
from zarathustra.scoring.engines import build_graph


def parse(shape: list[int], *nodes: dict[str, Any]) -> Architecture:
    document = {"format": FORMAT, "engine": FLOAT32, "inputs": [{"id": "x", "shape": shape}], "nodes": nodes}
    return parse_architecture(json.dumps(document | {"outputs": [nodes[-1]["id"]]}).encode())


def test_matrix_shared_by_many_nodes_is_counted_once_per_copy() -> None:
    first = node("h0", "Linear", "x", in_features=2048, out_features=2048, bias=False)
    shared = [first | {"id": f"h{n}", "in": [f"h{n - 1}"], "weights": "h0"} for n in range(1, 24)]
    assert parse([2048], first, *shared[:-1]).parameters == 2048**2
    with pytest.raises(Invalid, match="too many weights, counted for each use"):
        parse([2048], first, *shared)


def test_cost_of_a_widely_padded_pixel_includes_the_padded_copy() -> None:
    window = {"in_channels": 64, "out_channels": 1, "kernel_size": 1, "stride": 64, "padding": 64}
    parsed = parse([64, 1, 1], node("y", "Conv2d", "x", **window))
    assert parsed.work > parsed.live_elements > 64 * 129**2


def test_inputs_in_different_layouts_cost_more_than_in_one_layout() -> None:
    def price(first: dict[str, Any]) -> int:
        return parse([512, 512], first, node("y", "Add", "x", "h")).nodes[-1].work

    assert price(node("h", "Transpose", "x")) > 2 * price(node("h", "ReLU", "x"))


def test_single_element_slices_do_not_keep_large_arrays_alive() -> None:
    nodes = keep_slices(140)
    model = build_model([Input("one", (1,), False)], nodes, {nodes[-1]["id"]: (1,)})
    case = Case("Slice", Genes(Random()), model, model.graph.batch_size, "normal", "F32", "normal")
    assert measure_bytes(case, build_file(model)) <= case.max_bytes


@pytest.mark.parametrize(
    "name", ["one pixel, widely padded", "biases of zeros", "weights to rearrange", "categories in long rows"]
)
def test_memory_estimate_bounds_extreme_graphs(name: str) -> None:
    model = build_chain(*EXTREMES[name])
    case = Case("", Genes(Random()), model, 1, "normal", "F16", "normal")
    assert measure_bytes(case, build_file(model, layout="F16")) <= case.max_bytes


def test_memory_estimate_bounds_random_and_mutated_graphs_of_all_ops() -> None:
    random = Random(0)
    for op in OPS:
        first = draw_case(random, op, budget=3e8)
        for case in (first, draw_case(random, op, [first.genes], budget=3e8)):
            assert measure_bytes(case, build_file(case.model, case.weights, case.layout)) <= case.max_bytes, str(case)


def test_batches_shrink_so_that_large_logits_fit_the_element_limit() -> None:
    parsed = parse([512, 1], node("h", "ReLU", "x"), node("y", "Linear", "h", in_features=1, out_features=4096))
    graph = build_graph(parsed, {name: np.ones(spec.shape, np.float32) for name, spec in parsed.tensors.items()})
    _, outputs = next(graph.iter_batches({"x": np.ones((8, 512, 1))}))
    assert outputs["y"].size == MAX_ROUND_ELEMENTS < 8 * 512 * 4096 < parsed.batch_size * 512 * 4096
