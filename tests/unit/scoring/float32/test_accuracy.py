"""Tests that each op of the float32 engine matches torch's float64 layer to float32 precision."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.graphs.cases import CASES, WIDE, build_architecture, draw
from tests.kit.graphs.corners import Case
from tests.kit.graphs.networks import build_network
from tests.kit.scoring.float32 import FAMILIES
from zarathustra.formats.architecture import CPU, FLOAT32, Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.legacy.torch_engine.rounds import build_official, run_module
from zarathustra.scoring.float32.graph import Graph

ACTIVATIONS = ("ReLU", "LeakyReLU", "Sigmoid", "Tanh", "SiLU", "GELU", "FastGELU")


def compute_both(architecture: Architecture, tensors: Tensors, inputs: Samples) -> tuple[np.ndarray, np.ndarray]:
    (found,) = Graph(architecture, tensors).run(inputs).values()
    (expected,) = run_module(build_official(replace(architecture, engine=CPU), tensors), inputs).values()
    return found, expected


def draw_small(architecture: Architecture) -> tuple[Tensors, Samples]:
    return draw(architecture, lambda x, _: x / 4, np.random.default_rng(1), 3)


@pytest.mark.parametrize("case", CASES, ids=str)
def test_op_is_close_to_the_float64_reference_for_small_values(case: Case) -> None:
    architecture = build_architecture(case, FLOAT32)
    tolerance = 1e-5 if any(WIDE in shape for shape in case.shapes) else 1e-6  # errors grow with a sum's length

    found, expected = compute_both(architecture, *draw_small(architecture))

    np.testing.assert_allclose(found, expected, rtol=0, atol=tolerance * np.abs(expected).max())


@pytest.mark.parametrize("op", ACTIVATIONS)
def test_activation_is_close_to_the_float64_reference_across_the_float32_range(op: str) -> None:
    magnitudes = np.concatenate([np.geomspace(1e-45, 3e38, 2000), np.linspace(0, 40, 20_000)]).astype(np.float32)
    architecture = build_architecture(Case(op, {}, (magnitudes.shape,)), FLOAT32)

    found, expected = compute_both(architecture, {}, {"x0": np.stack([magnitudes, -magnitudes]).astype(np.float64)})

    # GELU's negative tail is x · (½ - almost ½), so only its absolute error is small.
    np.testing.assert_allclose(found, expected, rtol=1e-5, atol=2e-6 if op == "GELU" else 1e-10)


def test_random_graph_is_close_to_the_float64_reference() -> None:
    for seed in range(100):
        architecture, _, _ = build_network(seed, 1, FAMILIES["small"])

        found, expected = compute_both(architecture, *draw_small(architecture))

        tolerance = 1e-5 * max(1, np.abs(expected).max())
        np.testing.assert_allclose(found, expected, rtol=0, atol=tolerance, err_msg=f"network {seed}")
