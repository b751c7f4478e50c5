"""Tests that the exact engine has the same output bits on torch as on NumPy."""

from importlib import import_module
from typing import Any

import numpy as np
import pytest

from tests.kit.paths import ROOT
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_parameters
from zarathustra.legacy.exact_engine.digest import DIGESTS, compute_digests
from zarathustra.legacy.exact_engine.graph import Graph
from zarathustra.scoring.metrics import Round
from zarathustra.scoring.owner_code.messages import Deal, RoundJob
from zarathustra.scoring.owner_code.model_calls import round_values
from zarathustra.scoring.owner_code.program import run

pytestmark = pytest.mark.torch


def test_digests_with_torch_instead_of_numpy_match_the_pinned_ones() -> None:
    assert compute_digests(import_module("array_api_compat.torch")) == DIGESTS


def test_policy_plays_the_same_episodes_with_torch_instead_of_numpy() -> None:
    """Each action changes the policy's next observation, so a one-bit difference would be amplified."""

    by_numpy, by_torch = play(np), play(import_module("array_api_compat.torch"))

    assert by_torch.score == by_numpy.score
    np.testing.assert_array_equal(by_torch.losses, by_numpy.losses)


def play(xp: Any) -> Round:
    """Run the policy of `examples/heating` for one simulated day, with the array library `xp`."""
    folder = ROOT / "examples" / "heating"
    architecture = parse_architecture((folder / "architecture.json").read_bytes())
    tensors = parse_parameters((folder / "initial.safetensors").read_bytes(), architecture.tensors)
    graph = Graph(architecture, tensors, xp)

    def answer(*inputs: Any) -> tuple[Any, ...]:
        given = zip(architecture.inputs, inputs, strict=True)
        return tuple(graph.run({one.id: np.float64(round_values(values)) for one, values in given}).values())

    source = (folder / "evaluator.py").read_bytes()
    return run(RoundJob(bytes(16), 32, 10.0, source, deal=Deal(bytes(16), 0, 16)), answer)
