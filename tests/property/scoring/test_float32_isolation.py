"""Property tests that a float32 output never depends on other samples or later tokens, even infinite or NaN."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.graphs.cases import KINDS, build_architecture, draw
from tests.kit.graphs.corners import Case
from tests.kit.graphs.networks import SPECIALS, Family, build_network
from tests.kit.scoring.float32 import FAMILIES, SAMPLES, compute_bits
from tests.kit.sizes import on_random_networks
from zarathustra.formats.architecture import FLOAT32, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.float32.reference import Kernels

LENGTH = 29  # longer than one block of attention queries
WINDOW = {"in_channels": 4, "out_channels": 4, "kernel_size": 3}
# Ops whose positions lie along the last axis. With these arguments, output position p reads inputs up to p.
CAUSAL_CASES = [
    *(
        Case(op, {**WINDOW, "groups": groups, "dilation": 2, "padding": padding}, (shape,))
        for op, padding, shape in [
            ("Conv1d", 4, (4, LENGTH)),
            ("Conv2d", 4, (4, 3, LENGTH)),
            ("ConvTranspose1d", 0, (4, LENGTH)),
            ("ConvTranspose2d", 0, (4, 3, LENGTH)),
        ]
        for groups in (1, 4)
    ),
    *(Case(op, {"kernel_size": 2, "stride": 1, "padding": 1}, ((4, 3, LENGTH),)) for op in ("MaxPool2d", "AvgPool2d")),
    Case("BatchNorm1d", {"num_features": 4}, ((4, LENGTH),)),
    Case("BatchNorm2d", {"num_features": 4}, ((4, 3, LENGTH),)),
    Case("MeanPool", {"dim": 1}, ((5, LENGTH),)),
    Case("Transpose", {"a": 1, "b": 2}, ((5, 3, LENGTH),)),
    Case("Reshape", {"shape": [15, LENGTH]}, ((5, 3, LENGTH),)),
    Case("Flatten", {}, ((1, LENGTH),)),
    Case("MatMul", {}, ((3, 1), (1, LENGTH))),
]
# These two average over all positions by definition. Every other op can be part of a random sequence model.
NEVER_CAUSAL = {"GroupNorm", "AdaptiveAvgPool2d"}
SEQUENCE_OPS = [op for op in OPERATIONS if op not in NEVER_CAUSAL | {case.op for case in CAUSAL_CASES}]
SEQUENCES = Family(FLOAT32, (*SEQUENCE_OPS, *("Attention", "SelfAttention") * 4))


def corrupt(architecture: Architecture, samples: Samples, where: tuple[object, ...], seed: int) -> Samples:
    """Return a copy of the samples with large, special or NaN values, or random tokens, at index `where`."""
    random, changed = np.random.default_rng(seed), {name: x.copy() for name, x in samples.items()}
    for item in architecture.inputs:
        part = changed[item.id][where]
        if item.is_integer:
            part[...] = random.integers(architecture.count_rows(item.id), size=part.shape)
        else:
            part[...] = random.choice(([-1e4, 1e4], SPECIALS, [np.inf, np.nan])[seed % 3], part.shape)
    return changed


@on_random_networks
def test_output_of_a_sample_is_independent_of_other_samples(networks: int) -> None:
    for seed in range(networks):
        architecture, tensors, samples = build_network(seed, SAMPLES, FAMILIES["small"])
        graph, kept = Graph(architecture, tensors), seed % SAMPLES
        changed = corrupt(architecture, corrupt(architecture, samples, np.s_[:kept,], seed), np.s_[kept + 1 :,], seed)

        assert np.array_equal(compute_bits(graph, changed)[kept], compute_bits(graph, samples)[kept]), seed


@pytest.mark.parametrize("kernels", [load_kernels(), Kernels()], ids=lambda kernels: kernels.name)
@on_random_networks
def test_graph_output_at_earlier_positions_is_independent_of_later_tokens(kernels: Kernels, networks: int) -> None:
    count, noticed = networks // (10 if kernels.name == Kernels.name else 2), 0
    for seed in range(count):
        length = 2 + seed * 7 % 59
        architecture, tensors, samples = build_network(seed, 2, replace(SEQUENCES, positions=length))
        graph, cut = Graph(architecture, tensors, kernels), np.random.default_rng(seed).integers(1, length)

        before = compute_bits(graph, samples)
        after = compute_bits(graph, corrupt(architecture, samples, np.s_[:, cut:], seed))

        assert np.array_equal(before[:, :cut], after[:, :cut]), seed
        noticed += not np.array_equal(before, after)
    assert noticed > count / 2


@pytest.mark.parametrize("case", CAUSAL_CASES, ids=str)
def test_op_output_at_earlier_positions_is_independent_of_later_ones(case: Case) -> None:
    architecture = build_architecture(case, FLOAT32)
    tensors, samples = draw(architecture, KINDS["plain"], np.random.default_rng(0), 2)
    graph = Graph(architecture, tensors)
    before = compute_bits(graph, samples)

    for cut in range(1, LENGTH):
        after = compute_bits(graph, corrupt(architecture, samples, np.s_[..., cut:], cut))

        assert np.array_equal(before[..., :cut], after[..., :cut]), cut
        assert not np.array_equal(before, after)
