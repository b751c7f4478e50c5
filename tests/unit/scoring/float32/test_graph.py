"""Tests for the float32 graph: language model losses, ReLU fusion and the size checks before the C kernels."""

import shutil
from pathlib import Path

import numpy as np
import pytest
import torch

from tests.kit.scoring.artefacts import architecture, node
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.scoring.engines import iter_sequence_losses
from zarathustra.scoring.float32.graph import POSITIONS, VOCABULARY_CHUNK, Graph
from zarathustra.scoring.float32.native import SOURCES, NativeKernels, find_libraries, validate_library
from zarathustra.scoring.float32.reference import fma

LENGTH, WIDTH, VOCABULARY = POSITIONS // 2 + 5, 3, 2 * VOCABULARY_CHUNK + 7
HEAD = node("head", "Linear", "x", in_features=WIDTH, out_features=VOCABULARY)


def build(nodes, outputs, shape):
    raw = architecture(nodes, inputs=[{"id": "x", "shape": shape}], outputs=outputs, engine="float32")
    parsed, random = parse_architecture(raw), np.random.default_rng(1)
    tensors = {name: random.standard_normal(spec.shape, np.float32) for name, spec in parsed.tensors.items()}
    return parsed, Graph(parsed, tensors)


def compute_losses(nodes, x, tokens):
    parsed, graph = build(nodes, [nodes[-1]["id"]], [LENGTH, WIDTH])
    return np.concatenate(list(iter_sequence_losses(parsed, graph, {"x": x}, tokens.astype(float), clips=False)))


def draw_text():
    random = np.random.default_rng(2)
    return random.standard_normal((2, LENGTH, WIDTH)), random.integers(VOCABULARY, size=(2, LENGTH))


def test_chunked_token_losses_equal_the_cross_entropy_of_the_logits() -> None:
    x, tokens = draw_text()
    logits = torch.tensor(build([HEAD], ["head"], [LENGTH, WIDTH])[1].run({"x": x})["head"]).reshape(2, LENGTH, -1)
    expected = torch.nn.functional.cross_entropy(logits.mT, torch.tensor(tokens), reduction="none").mean(dim=1)

    losses = compute_losses([HEAD], x, tokens)

    np.testing.assert_allclose(losses, expected, rtol=1e-6)
    np.testing.assert_array_equal(compute_losses([HEAD, node("flat", "Flatten", "head")], x, tokens), losses)


def test_overflowing_logits_are_reported_as_not_finite() -> None:
    x, tokens = draw_text()
    x[1, -1] = 1e39

    with pytest.raises(Invalid, match=r"^not_finite"):
        compute_losses([HEAD], x, tokens)


def test_targets_for_another_vocabulary_are_rejected_as_bad_shape() -> None:
    x, tokens = draw_text()

    with pytest.raises(Invalid, match=r"^bad_shape"):
        compute_losses([HEAD], x, tokens[:, :1])


def test_relu_does_not_overwrite_an_input_that_is_also_an_output() -> None:
    nodes = [node("h", "Linear", "x", in_features=3, out_features=9), node("y", "ReLU", "h")]
    samples = {"x": np.random.default_rng(3).standard_normal((4, 3))}

    apart, fused = (build(nodes, outputs, [3])[1].run(samples) for outputs in (["h", "y"], ["y"]))

    assert apart["h"].min() < 0
    np.testing.assert_array_equal(fused["y"], np.maximum(apart["h"], 0))
    np.testing.assert_array_equal(fused["y"], apart["y"])


def test_fma_rounds_once_when_the_float64_sum_is_a_tie() -> None:
    """The exact result is just below the midpoint of two float32 values, and float64 rounds it onto that midpoint."""
    a, b, c = np.float32([1 + 2**-23]), np.float32([2**-24 - 2**-47]), np.float32([1 + 2**-23])

    assert np.float32(np.float64(a) * b + c) == np.float32(1 + 2**-22)
    assert fma(a, b, c) == c


def test_outputs_of_a_batch_survive_later_batches() -> None:
    graph = build([node("y", "Tanh", "x")], ["y"], [3])[1]

    outputs = [graph.compute({"x": np.full((count, 3), float(count))})["y"] for count in (2, 2, 5, 1, 3, 4, 2)]

    assert all(np.allclose(y, np.tanh(len(y))) for y in outputs)
    assert not np.shares_memory(outputs[0], outputs[1])


def test_library_of_other_sources_is_rejected_with_the_command_to_rebuild_it(tmp_path: Path) -> None:
    library, sources = find_libraries()[0], shutil.copytree(SOURCES, tmp_path / "kernels")
    assert validate_library(library, sources) == library

    (sources / "vector.h").write_text("// changed")

    with pytest.raises(RuntimeError, match=r"python tools/kernels\.py"):
        validate_library(library, sources)


def ones(*shape):
    return np.ones(shape, np.float32)


MISMATCHES = {
    "bias": lambda k: k.build_product(ones(1, 4, 3), ones(1, 5)),
    "terms": lambda k: k.build_product(ones(1, 4, 3), ones(1, 4))(ones(1, 1, 2, 1, 1, 1, 4)),
    "groups": lambda k: k.build_product(ones(4, 1, 1), ones(4, 1))(ones(1, 1, 2, 5, 1, 1, 1)),
    "matrices": lambda k: k.multiply_matrices(ones(1, 2, 3), ones(1, 4, 2)),
    "keys": lambda k: k.attend(ones(1, 3, 4), ones(1, 2, 4), ones(1, 2, 4), size=2, is_causal=True),
    "heads": lambda k: k.attend(ones(1, 2, 4), ones(1, 2, 4), ones(1, 2, 4), size=3, is_causal=False),
    "norm": lambda k: k.normalize(ones(2, 4), ones(3), ones(3), epsilon=1.0, is_centered=True),
    "tables": lambda k: k.rotate(ones(1, 3, 4), ones(2, 2), ones(2, 2)),
    "sum": lambda k: k.combine("Add", ones(2, 4), ones(4)),
    "empty": lambda k: k.softmax(ones(2, 0)),
    "float16": lambda k: k.activate("ReLU", np.ones(4, np.float16)),
}


@pytest.mark.parametrize("library", find_libraries()[:1])
@pytest.mark.parametrize("name", MISMATCHES)
def test_invalid_arguments_never_reach_the_c_code(library, name: str) -> None:
    with pytest.raises(ValueError, match="do not fit together"):
        MISMATCHES[name](NativeKernels(library))
