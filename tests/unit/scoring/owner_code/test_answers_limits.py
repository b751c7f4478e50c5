"""Tests that the model rejects calls from a Python evaluator that the job's cost estimate does not cover."""

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SEED, SQUARE, architecture, node
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import parse_architecture
from zarathustra.legacy.torch_engine.warmup import build_tensors
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.arrays import encode_arrays
from zarathustra.scoring.owner_code.messages import Kind
from zarathustra.scoring.rounds import load_model


def build_model(raw: bytes = SQUARE, *, samples: int = 9) -> ModelCallHandler:
    parsed = parse_architecture(raw)
    return ModelCallHandler(parsed, load_model(parsed, build_tensors(parsed), SEED), samples=samples)


def call(*arrays: object, is_noisy: bool = False) -> bytes:
    return encode_arrays(bytes([Kind.CALL, is_noisy]), [np.asarray(array) for array in arrays])


def refuse(model: ModelCallHandler, *arrays: object) -> Reason:
    with pytest.raises(Invalid) as caught:
        model.answer(call(*arrays))
    return caught.value.reason


def test_arrays_that_do_not_match_the_inputs_are_rejected() -> None:
    model = build_model()
    for arrays in ([], [np.zeros((2, 1))] * 2, [np.zeros((2, 2))], [np.zeros(2)], [np.zeros((0, 1))]):
        assert refuse(model, *arrays) is Reason.BAD_SHAPE
    tokens = architecture(
        [node("y", "Embedding", "n", num_embeddings=3, embedding_dim=1)],
        inputs=[{"id": "n", "shape": [1], "dtype": "int64"}],
    )
    assert refuse(build_model(tokens), np.zeros((2, 1))) is Reason.BAD_SHAPE
    assert build_model(tokens).answer(call(np.zeros((2, 1), np.int64)))
    assert model.answer(call(np.zeros((2, 1), np.int64)))  # a float32 input takes integers too


def test_inputs_with_different_sample_counts_are_rejected() -> None:
    two = architecture([node("y", "Add", "x", "z")], inputs=[{"id": "x", "shape": [1]}, {"id": "z", "shape": [1]}])
    assert refuse(build_model(two), np.zeros((2, 1)), np.zeros((3, 1))) is Reason.BAD_SHAPE
    assert build_model(two).answer(call(np.zeros((2, 1)), np.zeros((2, 1))))


def test_more_samples_than_declared_are_rejected_in_each_run() -> None:
    model = build_model(samples=9)
    assert model.answer(call(np.zeros((9, 1))))
    assert model.answer(call(np.zeros((9, 1)), is_noisy=True))
    assert refuse(model, np.zeros((1, 1))) is Reason.TOO_EXPENSIVE


def test_output_over_the_message_size_limit_is_rejected() -> None:
    wide = architecture([node("y", "Linear", "x", in_features=1, out_features=65_536)])
    model = build_model(wide, samples=999)
    assert refuse(model, np.zeros((65, 1))) is Reason.TOO_EXPENSIVE
    assert model.answer(call(np.zeros((64, 1))))


def test_infinite_output_is_rejected() -> None:
    assert refuse(build_model(), np.full((1, 1), np.inf)) is Reason.NOT_FINITE
