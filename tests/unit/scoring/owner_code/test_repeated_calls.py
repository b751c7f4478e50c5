"""Tests that a repeated call, which skips validation, gets exactly the answer or error of a first call."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SQUARE, TWO_OUTPUTS, square_parameters, two_output_parameters
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_parameters
from zarathustra.scoring.engines import BoundedGraph
from zarathustra.scoring.float32.graph import Graph, NonFiniteGraph
from zarathustra.scoring.owner_code.answers import GraphCompute, ModelCallHandler
from zarathustra.scoring.owner_code.arrays import Array, MessageBuffer, encode_arrays
from zarathustra.scoring.owner_code.messages import CALL_PREFIX

MODELS = {"square": (SQUARE, square_parameters()), "two outputs": (TWO_OUTPUTS, two_output_parameters())}


def build_handler(model: str = "square", graph: type[Graph] = Graph, samples: int = 10**6) -> ModelCallHandler:
    raw, parameters = MODELS[model]
    architecture = parse_architecture(raw.replace(b"exact", b"float32"))
    if graph is BoundedGraph:
        architecture = replace(architecture, output_bounds=(0.5,) * len(architecture.outputs))
    compute = GraphCompute(graph(architecture, parse_parameters(parameters, architecture.tensors)))
    return ModelCallHandler(architecture, compute, samples=samples)


def encode(*arrays: Array) -> bytes:
    return encode_arrays(CALL_PREFIX + b"\0", arrays)


def ask(handler: ModelCallHandler, x: Array) -> bytes | str:
    try:
        return handler.answer(encode(x))
    except Invalid as error:
        return error.reason.code


@pytest.mark.parametrize("graph", [Graph, NonFiniteGraph, BoundedGraph])
@pytest.mark.parametrize("model", MODELS)
def test_answers_do_not_depend_on_earlier_calls(model: str, graph: type[Graph]) -> None:
    rng, handler = np.random.default_rng(0), build_handler(model, graph)
    calls = [rng.normal(size=(count, 1)) for count in (8, 7, 300, 8, 1) for _ in range(4)]  # padded, and moved
    for odd in (np.ones((1, 8)), np.ones((8, 1), np.int64), np.full((8, 1), np.nan), np.full((8, 1), 1e300)):
        calls += [*rng.normal(size=(3, 8, 1)), odd]
    assert [ask(handler, x) for x in calls] == [ask(build_handler(model, graph), x) for x in calls]


def test_repeated_calls_skip_the_general_path_but_spend_the_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    handler, x = build_handler(samples=9), np.ones((2, 1))
    expected, _ = ask(handler, x), ask(handler, x)
    monkeypatch.delattr(Graph, "run")
    assert [ask(handler, x) for _ in range(3)] == [expected, expected, "too_expensive"]


def test_buffer_takes_only_messages_that_differ_in_their_values() -> None:
    message = encode(np.zeros((2, 1)), np.zeros(3))
    buffer = MessageBuffer(message, 2)
    changed = [message[:at] + b"\7" + message[at + 1 :] for at in range(len(message))]
    assert [buffer.load(other) for other in changed] == [False] * 13 + [True] * 16 + [False] * 6 + [True] * 24
    assert buffer.arrays[1].tobytes() == bytes(23) + b"\7"
    assert not buffer.load(message + b"\0")
