"""Tests for finding the CID of an architecture's base model or an evaluator's data set without a full parse."""

import json

import pytest

from tests.kit.scoring.adapters import ADAPTED, BASE
from tests.kit.scoring.artefacts import SQUARE, data_evaluator, evaluator, python_data_evaluator
from zarathustra.formats.named_file import find_named_cid
from zarathustra.store.unixfs import compute_cid


@pytest.mark.parametrize(
    ("raw", "expected"),
    [
        (data_evaluator(b"rows"), compute_cid(b"rows")),
        (python_data_evaluator(b"rows"), compute_cid(b"rows")),
        (ADAPTED, compute_cid(BASE)),
        (evaluator(), None),
        (SQUARE, None),
        (b"def evaluate(model, rng): ...", None),
        (json.dumps({"data": {"cid": 5}}).encode(), None),
        (json.dumps({"base": "bafk"}).encode(), None),
    ],
)
def test_find_named_cid_returns_the_referenced_cid_or_none(raw: bytes, expected: str | None) -> None:
    assert find_named_cid(raw) == expected
