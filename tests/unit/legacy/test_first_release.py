"""Tests for detecting projects that attesters on release 0.1.0 cannot evaluate."""

import json

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import PINNED_SQUARE, PYTHON_EVALUATOR, SQUARE, data_evaluator, evaluator
from zarathustra.legacy.first_release import needs_second_release
from zarathustra.store.memory import MemoryStore

FLOATS, INTEGERS = (save({"x": np.zeros((4, 1), dtype)}) for dtype in (np.float32, np.int32))
LAYER = {"op": "Linear", "args": {"in_features": 1, "out_features": 1}}
NODES = [{"id": "h", "in": ["x"], **LAYER}, {"id": "y", "in": ["h"], "weights": "h", **LAYER}]
SHARED_WEIGHTS = json.dumps(json.loads(PINNED_SQUARE) | {"nodes": NODES}).encode()


@pytest.mark.parametrize(
    ("architecture", "raw_evaluator", "expected"),
    [
        (PINNED_SQUARE, evaluator(), False),
        (PINNED_SQUARE, PYTHON_EVALUATOR, False),
        (PINNED_SQUARE, data_evaluator(FLOATS), False),
        (SQUARE, evaluator(), True),
        (SHARED_WEIGHTS, evaluator(), True),
        (PINNED_SQUARE, data_evaluator(INTEGERS), True),
        (PINNED_SQUARE, evaluator(data={"stream": True}), True),
        (PINNED_SQUARE, evaluator(bytes_per_token=1), True),
    ],
    ids=["cpu", "python", "data", "exact", "shared weights", "int32 data", "token stream", "later key"],
)
async def test_project_needs_the_second_release_only_if_it_uses_its_new_features(
    architecture: bytes, raw_evaluator: bytes, expected: bool
) -> None:
    store = MemoryStore()
    for data in (FLOATS, INTEGERS):
        await store.add(data)
    assert await needs_second_release(architecture, raw_evaluator, store) is expected
