"""Tests for the proof that a language model cannot see the tokens that it predicts."""

import json
import random
import re
from typing import Any

import numpy as np
import pytest

from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import architecture, node
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import Architecture, Input, parse_architecture
from zarathustra.formats.causality import describe_lookahead, validate_causality
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.open_architecture import Output, encode_open_architecture, parse_any_architecture
from zarathustra.formats.work import validate_work
from zarathustra.scoring.engines import build_graph

SIZE = 4  # of the sequence, the vocabulary and the embeddings, so that every op fits along either axis
Layer = tuple[str, dict[str, Any]]
TRANSPOSE: Layer = ("Transpose", {})
ATTENTION = {"embed_dim": SIZE, "num_heads": 2}


def convolve(*, padding: int, start: int = 0, dilation: int = 1) -> list[Layer]:
    sizes = {"in_channels": SIZE, "out_channels": SIZE, "kernel_size": 3, "padding": padding, "dilation": dilation}
    return [TRANSPOSE, ("Conv1d", sizes), ("Slice", {"dim": 2, "start": start, "stop": start + SIZE}), TRANSPOSE]


def regroup(*layers: Layer, shape: tuple[int, ...]) -> list[Layer]:
    return [("Reshape", {"shape": shape}), *layers, ("Reshape", {"shape": [SIZE, SIZE]})]


CAUSAL: list[list[Layer]] = [
    [("Tanh", {})],
    [("Linear", {"in_features": SIZE, "out_features": SIZE})],
    [("LayerNorm", {"normalized_shape": SIZE})],
    [("Softmax", {"dim": 2})],
    [("GRU", {"input_size": SIZE, "hidden_size": SIZE})],
    [("SelfAttention", {**ATTENTION, "causal": True})],
    [("Concat", {"dim": 1}), ("Slice", {"stop": SIZE})],
    [("Concat", {"dim": 2}), ("Slice", {"dim": 2, "start": 2, "stop": 6})],
    [("Add", {})],
    convolve(padding=2),
    convolve(padding=4, dilation=2),
    convolve(padding=3),
    regroup(("Softmax", {}), shape=(SIZE, 2, 2)),
    regroup(("MatMul", {}), shape=(SIZE, 2, 2)),
    regroup(("Softmax", {}), shape=(2 * SIZE, 2)),
    [TRANSPOSE, *regroup(("Tanh", {}), shape=(SIZE * SIZE,)), TRANSPOSE],
    regroup(("MeanPool", {"dim": 1}), shape=(1, SIZE, SIZE)),
]
LEAKY: list[list[Layer]] = [
    [TRANSPOSE],
    [("SelfAttention", ATTENTION)],
    [("Softmax", {"dim": 1})],
    [("GroupNorm", {"num_groups": 1, "num_channels": SIZE})],
    [("MatMul", {})],
    [("Concat", {"dim": 1}), ("Slice", {"start": 1, "stop": 5})],
    [TRANSPOSE, ("Linear", {"in_features": SIZE, "out_features": SIZE}), TRANSPOSE],
    convolve(padding=1),
    convolve(padding=2, start=1),
    convolve(padding=2, dilation=2),
    regroup(("Softmax", {}), shape=(2, 2 * SIZE)),
    regroup(TRANSPOSE, shape=(2 * SIZE, 2)),
    [TRANSPOSE, *regroup(("GRU", {"input_size": 1, "hidden_size": 1}), shape=(SIZE * SIZE, 1)), TRANSPOSE],
]
TWO_INPUTS = ("Add", "Concat", "MatMul")


def build_model(layers: list[Layer], engine: str = "float32") -> bytes:
    nodes = [node("n0", "Embedding", "text", num_embeddings=SIZE, embedding_dim=SIZE)]
    for number, (op, arguments) in enumerate(layers):
        nodes.append(node(f"n{number + 1}", op, *[f"n{number}"] * (1 + (op in TWO_INPUTS)), **arguments))
    nodes.append(node("y", "Flatten", nodes[-1]["id"]))
    raw = architecture(nodes, inputs=[{"id": "text", "shape": [SIZE], "dtype": "int64"}])
    return raw.replace(b'"exact"', json.dumps(engine).encode())


def looks_ahead(model: Architecture) -> bool:
    """Run the model with random weights, and return whether changing a token changes an earlier position's output."""
    draws = np.random.default_rng(0)
    tensors = {name: draws.normal(size=spec.shape).astype(np.float32) for name, spec in model.tensors.items()}
    tokens = np.vstack([np.zeros(SIZE, np.int64), np.eye(SIZE, dtype=np.int64)])
    original, *changed = build_graph(model, tensors).run({"text": tokens})["y"].reshape(-1, SIZE, SIZE)
    return any((one[:position] != original[:position]).any() for position, one in enumerate(changed))


def is_accepted(model: Architecture) -> bool:
    try:
        validate_causality(model)
    except Invalid:
        return False
    return True


@pytest.mark.parametrize("layers", CAUSAL + LEAKY, ids=lambda layers: "-".join(op for op, _ in layers))
def test_usual_block_is_accepted_exactly_if_it_cannot_look_ahead(layers: list[Layer]) -> None:
    model = parse_architecture(build_model(layers))
    assert is_accepted(model) == (not looks_ahead(model)) == (layers in CAUSAL)


@pytest.mark.parametrize("engine", ["float32", "exact"])
def test_no_accepted_random_network_looks_ahead(engine: str) -> None:
    choices = random.Random(1)
    blocks = [*CAUSAL, *LEAKY, *3 * [[TRANSPOSE]]]
    networks = ([layer for block in choices.choices(blocks, k=3) for layer in block] for _ in range(400))
    accepted = list(filter(is_accepted, (parse_architecture(build_model(one, engine)) for one in networks)))
    assert len(accepted) > 15
    assert not any(map(looks_ahead, accepted))


def test_example_language_model_is_causal() -> None:
    validate_causality(parse_architecture((ROOT / "examples" / "language" / "architecture.json").read_bytes()))


OPEN = encode_open_architecture([Input("text", (SIZE,), True, SIZE)], [Output("y", (SIZE, SIZE))])


@pytest.mark.parametrize(
    ("model", "is_competition", "message"),
    [
        (OPEN, True, "needs a fixed architecture"),
        (build_model(convolve(padding=1)), True, r"node 'n2' \(Conv1d\) lets a position see later tokens"),
        (build_model([("SelfAttention", ATTENTION)]), False, r"node 'n1' \(SelfAttention\) is not provably causal"),
    ],
    ids=["open", "centred", "continuous"],
)
def test_operators_refuse_such_a_model_only_in_the_new_format(model: bytes, is_competition: bool, message: str) -> None:
    data, inputs = {"cid": "bafk", "rows": 1000, "stream": True}, {"text": {"generator": "data"}}
    document = json.loads(holdout_evaluator("next_token", data=data, inputs=inputs, target="next"))
    if not is_competition:
        del document["holdout"]

    def validate(name: str) -> None:
        evaluator = parse_evaluator(json.dumps(document | {"format": name}).encode(), "exact", rounds=32)
        validate_work(parse_any_architecture(model), evaluator, 32)

    validate("evaluator/2" if is_competition else "evaluator/3")
    with pytest.raises(Invalid, match=message):
        validate("evaluator/4")
    older = json.dumps(document | {"format": "evaluator/2" if is_competition else "evaluator/3"}).encode()
    assert re.search(message, describe_lookahead(model, older))
    assert describe_lookahead(build_model(convolve(padding=2)), older) == describe_lookahead(model, b"x = 1") == ""
