"""Tests for token stream data sets, where rows are slices of one sequence and the target is the next token."""

import json
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import SEED, architecture, node
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.work import prepare_evaluator
from zarathustra.scoring.rounds import score_model

LENGTH, ROWS, ROUNDS, SAMPLES, VOCABULARY = 8, 130, 16, 8, 1100
STREAM = np.arange(LENGTH * ROWS + 1, dtype=np.uint16)  # each token equals its position
GUESSES = architecture(
    [node("logits", "Embedding", "text", num_embeddings=VOCABULARY, embedding_dim=VOCABULARY)],
    inputs=[{"id": "text", "shape": [LENGTH], "dtype": "int64"}],
    outputs=["logits"],
    engine="exact",
)


def prepare(stream: np.ndarray = STREAM, raw: bytes = GUESSES, data: Any = None, **changes: object) -> Evaluator:
    document: dict[str, object] = {
        "format": "evaluator/1",
        "data": {"cid": "bafk", "rows": ROWS, "stream": True} | (data or {}),
        "inputs": {"text": {"generator": "data"}},
        "target": "next",
        "metric": "next_token",
        "samples": SAMPLES,
    }
    return prepare_evaluator(
        parse_architecture(raw), json.dumps(document | changes).encode(), save({"text": stream}), ROUNDS
    )


@pytest.mark.parametrize("dtype", [np.uint16, np.int32, np.int64])
def test_each_token_is_used_once_with_the_next_token_as_target(dtype: type) -> None:
    evaluator = prepare(STREAM.astype(dtype))
    draw = evaluator.open_task(parse_architecture(GUESSES).inputs, SEED, ROUNDS)

    rounds = [draw(number) for number in range(ROUNDS)]
    seen = np.concatenate([samples["text"] for samples in rounds]).ravel()

    assert len(set(seen.tolist())) == ROUNDS * SAMPLES * LENGTH
    for samples in rounds:
        assert (evaluator.compute_targets(samples)[0] == samples["text"] + 1).all()


def test_perfect_and_uniform_next_token_models_get_the_expected_scores() -> None:
    knows = np.zeros((VOCABULARY, VOCABULARY), np.float32)
    knows[np.arange(VOCABULARY - 1), np.arange(1, VOCABULARY)] = 40
    parsed = parse_architecture(GUESSES)

    right, blind = (
        score_model(parsed, prepare(), {"logits.weight": weight}, seed=SEED, rounds=ROUNDS)
        for weight in (knows, 0 * knows)
    )
    in_bits = score_model(parsed, prepare(bytes_per_token=2), {"logits.weight": 0 * knows}, seed=SEED, rounds=ROUNDS)

    assert set(right.scores) == {0}
    assert set(blind.scores) == {-round(1e6 * np.log(VOCABULARY))}
    assert set(in_bits.scores) == {-round(1e6 * np.log2(VOCABULARY) / 2)}


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"stream": STREAM[:-1]}, Reason.BAD_DATA),
        ({"stream": STREAM + 100}, Reason.BAD_DATA),
        ({"stream": STREAM.astype(np.float32)}, Reason.BAD_DATA),
        ({"data": {"stream": 1}}, Reason.BAD_EVALUATOR),
        ({"data": {"labels": {"more": 1}}}, Reason.BAD_EVALUATOR),
        ({"target": "text"[::-1]}, Reason.BAD_EVALUATOR),
        ({"raw": GUESSES.replace(b'"exact"', b'"cpu"')}, Reason.BAD_EVALUATOR),
        ({"metric": "mse", "bytes_per_token": 3}, Reason.BAD_EVALUATOR),
        ({"loss_range": 2, "difference_range": 3}, Reason.BAD_EVALUATOR),
        ({"metric": "f1", "difference_range": 1}, Reason.BAD_EVALUATOR),
    ],
)
def test_incompatible_token_stream_setup_is_rejected(changes: dict[str, Any], reason: Reason) -> None:
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        prepare(**changes)
