"""Property tests that the float32 engine is bit-identical to its NumPy reference implementation.

They cover every instruction set, batch size and worker count.
"""

import json

import numpy as np
import pytest

from tests.kit.graphs.networks import SPECIALS, build_network
from tests.kit.scoring.float32 import FAMILIES, SAMPLES, WIDE_TILES, compute_bits, digest_network
from tests.kit.scoring.fused_graphs import RULES
from tests.kit.scoring.non_finite import FUSED_GRAPHS, run_fused_graph
from tests.kit.sizes import on_random_networks
from tools.kernels import FLAGS, LIBRARIES, TARGETS, compile_kernels
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import FLOAT32, Architecture, build_architecture
from zarathustra.formats.evaluators.evaluator import MIN_SAMPLES, parse_evaluator
from zarathustra.formats.nodes import Input, parse_nodes
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import NativeKernels, find_libraries, load_kernels
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.rounds import LoadedModel

ROUNDS = 3


@pytest.fixture(scope="module")
def builds(tmp_path_factory: pytest.TempPathFactory) -> list[Kernels]:
    """Return the kernel builds that run on this CPU. Without AVX-512, its tile sizes are compiled for AVX2."""
    libraries = find_libraries()
    assert libraries, "no compiled kernels: run `make prepare`"
    if LIBRARIES / "kernels-avx512.so" not in libraries:
        libraries.append(tmp_path_factory.mktemp("kernels") / "kernels-wide-tiles.so")
        compile_kernels((*TARGETS["avx2"], *FLAGS, WIDE_TILES), libraries[-1])
    return [NativeKernels(library) for library in libraries]


def test_sampled_networks_cover_every_op() -> None:
    architectures = [build_network(seed, 1, FAMILIES["small"])[0] for seed in range(100)]

    assert {node.op for architecture in architectures for node in architecture.nodes} == OPERATIONS.keys()


@on_random_networks
@pytest.mark.parametrize(("family", "share"), [("small", 1), ("large", 10), ("fused", 2), ("large fused", 50)])
def test_graph_is_bit_identical_across_builds_and_batch_sizes(
    builds: list[Kernels], family: str, share: int, networks: int
) -> None:
    reference = load_kernels() if family == "large" else Kernels()

    for seed in range(networks // share):
        expected = digest_network(seed, family, reference)
        for number, kernels in enumerate(builds):
            batch = 1 + (seed + number) % SAMPLES
            assert digest_network(seed, family, kernels, batch) == expected, f"{kernels.name} in batches of {batch}"


@on_random_networks
def test_nan_and_infinity_spread_alike_in_every_build(builds: list[Kernels], networks: int) -> None:
    for seed in range(FUSED_GRAPHS, FUSED_GRAPHS + networks // 5):
        expected = run_fused_graph(Kernels(), seed)
        assert all(np.array_equal(run_fused_graph(kernels, seed), expected) for kernels in builds), seed


@pytest.mark.parametrize("op", ["Exp", "Log", "Sqrt", "Reciprocal", "Round"])
@on_random_networks
def test_function_is_bit_identical_over_the_range_of_float32(builds: list[Kernels], op: str, networks: int) -> None:
    architecture = build_function(op)
    spread = np.arange(0, 2**32, 2**32 // (2000 * networks) | 1).astype(np.uint32).view(np.float32)
    roots = np.sqrt(np.float32(2.0) ** np.arange(-9, 9, dtype=np.float32))  # where Log's range reduction switches
    x = np.concatenate([spread, SPECIALS, np.nextafter(roots, 0), roots, np.nextafter(roots, 99)], dtype=np.float32)

    expected, *found = (compute_bits(Graph(architecture, {}, one), {"x": x[:, None]}) for one in (Kernels(), *builds))

    assert all(np.array_equal(bits, expected) for bits in found)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("op", "first", "last"), [("Exp", 2**-40, 89), ("Exp", -(2**-40), -30), ("Log", 2**-40, np.inf)]
)
def test_shortened_series_is_bit_identical_for_every_input(op: str, first: float, last: float) -> None:
    """All other inputs are flushed, clipped or outside the function's domain."""
    native, reference = (Graph(build_function(op), {}, kernels) for kernels in (load_kernels(), Kernels()))
    low, high = np.float32([first, last]).view(np.uint32).tolist()

    for start in range(low, high + 1, 2**16):
        samples = {"x": np.arange(start, start + 2**16, dtype=np.uint32).view(np.float32)[:, None]}
        assert np.array_equal(compute_bits(native, samples), compute_bits(reference, samples)), hex(start)


@pytest.mark.parametrize(("shape", "dim"), [((1,), 1), ((2,), 1), ((35,), -1), ((3, 1), 1), ((2, 3, 4), 2)])
def test_log_softmax_is_bit_identical_for_close_and_extreme_logits(
    builds: list[Kernels], shape: tuple[int, ...], dim: int
) -> None:
    """The compiled steps flush a tiny difference between logits, which the definition keeps."""
    architecture, random = build_function("LogSoftmax", shape, dim=dim), np.random.default_rng(0)
    scales = 2.0 ** random.integers(-45, 40, (2000, *[1] * len(shape)))
    close = scales * (1 + 2.0**-23 * random.integers(4, size=(2000, *shape)))
    x = np.concatenate([close, scales * random.standard_normal(close.shape), random.choice(SPECIALS, close.shape)])

    expected, *found = (compute_bits(Graph(architecture, {}, one), {"x": x}) for one in (Kernels(), *builds))

    assert all(np.array_equal(bits, expected) for bits in found)


def build_function(op: str, shape: tuple[int, ...] = (1,), **arguments: object) -> Architecture:
    inputs = (Input("x", shape, False),)
    nodes = parse_nodes([{"id": "y", "op": op, "in": ["x"], "args": arguments}], inputs, RULES)
    return build_architecture(inputs, nodes, ("y",), engine=FLOAT32)


@on_random_networks
def test_scores_and_losses_are_independent_of_the_worker_count(networks: int) -> None:
    results = [score_network(seed, workers=1) for seed in range(networks // 5)]

    assert [score_network(seed, workers=2 + seed % 2) for seed in range(len(results))] == results
    assert len(set(results)) > len(results) / 3  # the rest are rejected or always hit the loss cap


def score_network(seed: int, *, workers: int) -> object:
    """Score a random network and return the workers' combined scores and losses, or the reason for rejection."""
    architecture, tensors, _ = build_network(seed, 1, FAMILIES["small"])
    inputs = {
        item.id: {"generator": "integers", "low": 0, "high": architecture.count_rows(item.id) - 1}
        if item.is_integer
        else {"generator": "uniform", "low": -2, "high": 2}
        for item in architecture.inputs
    }
    goal = {"target": "0", "metric": "cross_entropy", "loss_range": 32, "samples": MIN_SAMPLES}
    evaluator = parse_evaluator(json.dumps({"format": "evaluator/1", "inputs": inputs, **goal}).encode(), FLOAT32)
    slices = [range(ROUNDS * n // workers, ROUNDS * (n + 1) // workers) for n in range(workers)]
    models = [LoadedModel(architecture, evaluator, tensors, seed=Seed(bytes(32)), rounds=ROUNDS) for _ in slices]
    try:
        runs = [model.score(rounds) for model, rounds in zip(models, slices, strict=True)]
    except Invalid as error:
        return error.reason
    return sum((run.scores for run in runs), ()), np.concatenate([run.losses for run in runs]).tobytes()
