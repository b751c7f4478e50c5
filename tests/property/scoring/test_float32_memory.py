"""Property tests that the float32 engine's memory and layouts are those that the limits and prices assume."""

import tracemalloc
from itertools import pairwise
from unittest.mock import patch

import numpy as np
import pytest

from tests.kit.graphs.networks import build_network
from tests.kit.scoring.float32 import FAMILIES
from tests.kit.scoring.fused_graphs import RULES, build_fused_graph
from tests.kit.sizes import on_random_networks
from zarathustra.formats.architecture import FLOAT32, Architecture, build_architecture
from zarathustra.formats.nodes import Input, parse_nodes
from zarathustra.formats.ops.float32_prices import estimate_bytes
from zarathustra.scoring.float32.arena import Arena, place_buffers
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.plan import PRICED_ORDERS, Plan, build_layer, create_input, plan_node
from zarathustra.scoring.float32.planner import Planner
from zarathustra.scoring.float32.reference import Kernels


def list_growing_buffers(seed: int) -> list[dict[int, int]]:
    """Return steps in which buffers outgrow the holes before them, and small ones that live long keep holes apart."""
    random, steps = np.random.default_rng(seed), [{} for _ in range(80)]
    for key in range(120):
        first, is_small = key * 2 // 3, random.random() < 0.5
        size, life = (random.integers(1, 20), random.integers(80)) if is_small else (300 + 16 * key, random.integers(3))
        steps[first][key] = steps[min(first + life, 79)][key] = int(size)
    return steps


def compute_bound(architecture: Architecture, samples: int) -> int:
    """Return the bytes that an arena may have: 12 for each live activation, and the rounding of each buffer."""
    return 12 * samples * architecture.live_elements + 1024 * len(architecture.nodes)


@on_random_networks
def test_buffers_keep_their_contents_in_an_arena_of_at_most_one_and_a_half_peaks(networks: int) -> None:
    moves = 0
    for seed in range(networks // 2):
        steps, written = list_growing_buffers(seed), set()
        for calls, buffers in Arena(lambda: None).divide(steps):
            moves += len([call() for call in calls])
            for key in buffers.keys() - written:
                buffers[key][:] = key
            written |= buffers.keys()
            assert all((memory == key).all() for key, memory in buffers.items()), seed

        seen = [{key: size for step in steps[: n + 1] for key, size in step.items()} for n in range(len(steps))]
        peak = max(sum(seen[n][key] for key in seen[n].keys() & set().union(*steps[n:])) for n in range(len(steps)))
        assert place_buffers(steps)[1] <= 1.5 * peak, seed
    assert moves > 0


@pytest.mark.parametrize("kernels", [load_kernels(), Kernels()], ids=lambda kernels: kernels.name)
def test_graph_that_fragments_a_heap_stays_within_the_bound(kernels: Kernels) -> None:
    """Each value is larger than every hole, and a small value that stays alive keeps the holes apart."""
    nodes = []

    def add(op: str, *sources: str, **arguments: object) -> str:
        nodes.append({"id": f"n{len(nodes)}", "op": op, "in": [*sources], "args": arguments})
        return nodes[-1]["id"]

    def fill(size: int) -> str:
        return add("Softmax", add("ReLU", add("Expand", "x", shape=[size])))

    lower, kept = fill(600), []
    for size in range(601, 640):
        upper = fill(size)
        kept += [add("Slice", lower, stop=1), add("Slice", fill(size - 4), stop=2)]
        lower = upper
    total = add("Slice", lower, stop=1)
    for start, stop in pairwise(range(0, len(kept) + 1, 13)):
        total = add("Concat", total, *kept[start:stop])
    inputs = (Input("x", (1,), False),)
    architecture = build_architecture(inputs, parse_nodes(nodes, inputs, RULES), (total,), engine=FLOAT32)
    graph = Graph(architecture, {}, kernels)

    (y,) = graph.compute({"x": np.ones((64, 1))}).values()

    sizes = [640 - 1, *(n for size in range(601, 640) for n in (size - 1, size - 4, size - 4))]
    np.testing.assert_allclose(y, np.tile(1 / np.array(sizes), (64, 1)), rtol=1e-6)
    assert graph.arena_bytes <= compute_bound(architecture, 64)


@on_random_networks
def test_random_graphs_have_the_priced_layouts_and_stay_within_the_bound(networks: int) -> None:
    for seed in range(networks):
        built = build_fused_graph(seed, 9) if seed % 2 else build_network(seed, 9, FAMILIES["small"])
        architecture, tensors, samples = built
        planner, values = Planner(load_kernels()), {item.id: create_input(item) for item in architecture.inputs}
        for node in architecture.nodes:
            sources = [values[name] for name in node.sources]
            with np.errstate(all="ignore"):
                x = values[node.id] = plan_node(planner, node, build_layer(load_kernels(), node, tensors), sources)
            if node.layout in PRICED_ORDERS and not x.is_broadcast:
                assert x.has_order(PRICED_ORDERS[node.layout](len(x.shape))), (seed, node.id)

        graph = Graph(architecture, tensors)
        for count in (1, 9, 4):
            graph.compute({name: x[:count] for name, x in samples.items()})
        assert graph.arena_bytes <= compute_bound(architecture, 9), seed


def test_shrinking_batches_of_a_small_model_reuse_one_program() -> None:
    """A simulator passes fewer samples as its episodes end. Binding the calls takes several times a batch's price."""
    inputs, arguments = (Input("x", (3,), True, 5),), {"num_embeddings": 5, "embedding_dim": 2}
    nodes = [
        {"id": "rows", "op": "Embedding", "in": ["x"], "args": arguments},
        {"id": "y", "op": "Exp", "in": ["rows"]},
    ]
    architecture = build_architecture(inputs, parse_nodes(nodes, inputs, RULES), ("y",), engine=FLOAT32)
    random = np.random.default_rng(0)
    graph = Graph(architecture, {"rows.weight": random.standard_normal((5, 2), np.float32)})
    x = random.integers(5, size=(20_000, 3))

    with patch.object(Arena, "divide", autospec=True, side_effect=Arena.divide) as divide:
        expected = graph.compute({"x": x})["y"]
        for count in range(64, 0, -1):
            assert np.array_equal(graph.compute({"x": x[-count:]})["y"], expected[-count:])

    assert divide.call_count == 2  # padding 64 samples to 20,000 would take longer than binding


def test_last_episodes_of_a_larger_model_get_their_own_programs_only_once() -> None:
    inputs = (Input("x", (16, 8, 8), False),)
    window = {"in_channels": 16, "out_channels": 16, "kernel_size": 2}
    nodes = parse_nodes([{"id": "y", "op": "Conv2d", "in": ["x"], "args": window}], inputs, RULES)
    architecture, random = build_architecture(inputs, nodes, ("y",), engine=FLOAT32), np.random.default_rng(0)
    tensors = {name: random.standard_normal(spec.shape, np.float32) for name, spec in architecture.tensors.items()}
    graph, x = Graph(architecture, tensors), random.standard_normal((12, 16, 8, 8))

    with patch.object(Plan, "_bind", autospec=True, side_effect=Plan._bind) as bind:
        expected = graph.compute({"x": x})["y"]
        for count in [*range(12, 0, -1)] * 3:
            assert np.array_equal(graph.compute({"x": x[:count]})["y"], expected[:count])

    assert [call.args[1] for call in bind.call_args_list] == [12, 6, 2]


@pytest.mark.parametrize("op", ["Conv2d", "Concat"])
def test_bound_calls_of_a_long_graph_stay_within_the_memory_bound(op: str) -> None:
    inputs, nodes = (Input("n0", (2, 3, 3), False),), []
    window = {"in_channels": 2, "out_channels": 2, "kernel_size": 3, "padding": 1}
    layers = [("Conv2d", 1, window)] * 2 if op == "Conv2d" else [("Concat", 16, {}), ("Slice", 1, {"stop": 2})]
    for number, (name, sources, arguments) in enumerate(layers * 150):
        nodes.append({"id": f"n{number + 1}", "op": name, "in": [f"n{number}"] * sources, "args": arguments})
    architecture = build_architecture(inputs, parse_nodes(nodes, inputs, RULES), (nodes[-1]["id"],), engine=FLOAT32)
    tensors = {name: np.zeros(spec.shape, np.float32) for name, spec in architecture.tensors.items()}
    resident = sum(node.resident for node in architecture.nodes)

    tracemalloc.start()
    Graph(architecture, tensors).compute({"n0": np.ones((2, 2, 3, 3))})
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()

    assert peak <= estimate_bytes(nodes=len(nodes), resident=resident, live=2 * architecture.live_elements)
