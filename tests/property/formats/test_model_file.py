"""Property tests that a corrupted model file is rejected with a reason or gives bounded outputs, never a crash."""

import json
from contextlib import suppress

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from tests.kit.scoring.open_models import OPS, PRICE, build_parabola, build_stump, open_architecture
from zarathustra.core.errors import Invalid
from zarathustra.formats.model_file import encode_model, read_model
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.tensor_file import read_metadata
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.jobs import WORKER_REASONS

PROJECT = parse_any_architecture(open_architecture())
MODELS = st.sampled_from([build_parabola(), build_stump()])
ROWS = {"x": np.array([[np.nan], [0], [-3e38], [2]])}
SCALARS = st.sampled_from([None, True, 0, 1, 2, -1, 2**40, 0.5, "", "x", "y", "square", *OPS])
VALUES = SCALARS | st.lists(SCALARS, max_size=3) | st.dictionaries(st.just("shape"), SCALARS)


def check(raw: bytes) -> None:
    try:
        model = read_model(PROJECT, raw)
    except Invalid as error:
        reason = error.reason
    else:
        (outputs,) = build_graph(*model).run(ROWS).values()
        assert outputs.shape == (4, 1)
        assert (np.abs(outputs) <= 1e6 * PRICE).all()
        return
    assert reason in WORKER_REASONS


@given(raw=MODELS, changes=st.dictionaries(st.integers(-48, 300), st.integers(0, 255), min_size=1, max_size=3))
def test_model_with_mutated_bytes_is_rejected_or_harmless(raw: bytes, changes: dict[int, int]) -> None:
    damaged = bytearray(raw)
    for position, byte in changes.items():
        with suppress(IndexError):
            damaged[position] = byte
    check(bytes(damaged))


@given(raw=MODELS, data=st.data())
def test_model_with_a_mutated_graph_is_rejected_or_harmless(raw: bytes, data: st.DataObject) -> None:
    graph = json.loads(read_metadata(raw)["graph"])
    last = graph["nodes"][-1]
    fields = data.draw(st.sampled_from([last, last["args"]]))
    fields[data.draw(st.sampled_from([*fields, "weights"]))] = data.draw(VALUES)
    check(encode_model(graph["nodes"], graph["outputs"], read_model(PROJECT, raw)[1]))
