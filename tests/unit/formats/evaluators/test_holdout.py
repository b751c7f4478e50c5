"""Tests for the `evaluator/2` format: accepted files, limits, and the CID of the hidden test set."""

import json
from typing import Any

import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import PINNED_SQUARE, PYTHON_EVALUATOR, SQUARE, architecture, evaluator, node
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, TRAINING_FILE, TRAINING_ROWS, build_rows, holdout_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS, Holdout, find_holdout, find_test_set_cid
from zarathustra.formats.work import count_max_rows, prepare_evaluator, validate_work
from zarathustra.store.cid import BlockId, Codec


def prepare(raw: bytes, data: bytes = TEST_SET, *, model: bytes = SQUARE, rounds: int = BLOCKS) -> Evaluator:
    return prepare_evaluator(parse_architecture(model), raw, data, rounds)


@pytest.mark.parametrize(("file", "rows"), [(TEST_SET, HIDDEN_ROWS), (TRAINING_FILE, TRAINING_ROWS)], ids=["a", "b"])
def test_file_with_the_test_or_training_row_count_is_loaded(file: bytes, rows: int) -> None:
    data = prepare(holdout_evaluator(), file).data
    assert data is not None
    assert data.rows == len(data.tensors["y"]) == rows


@pytest.mark.parametrize("file", [save(build_rows(HIDDEN_ROWS + 1, seed=3)), TEST_SET[:-1], b""], ids=["a", "b", "c"])
def test_file_matching_neither_test_nor_training_set_is_rejected(file: bytes) -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        prepare(holdout_evaluator(), file)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"samples": 256}, "wrong keys"),
        ({"loss_range": 4}, "wrong keys"),
        ({"inputs": {"x": {"generator": "uniform", "low": 0, "high": 1}}}, "every input must be"),
        ({"inputs": {"x": {"generator": "data", "augment": [{"change": "noise", "std": 1}]}}}, "every input must be"),
        ({"holdout": {"rows": 499, "codec": "raw"}}, "holdout.rows"),
        ({"holdout": {"rows": 501, "codec": ["raw"]}}, "holdout.codec"),
        ({"holdout": {"rows": 501}}, "holdout has wrong keys"),
        ({"data": {"cid": "bafk", "rows": 31, "labels": {"y": 1}}}, "too few rows"),
        ({"metric": "median"}, "metric is not one of"),
    ],
)
def test_malformed_or_randomized_holdout_evaluator_is_rejected(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(Invalid, match=message):
        prepare(holdout_evaluator(**changes))


def test_holdout_requires_an_exact_engine_and_the_declared_round_count() -> None:
    with pytest.raises(Invalid, match="needs the engine exact"):
        prepare(holdout_evaluator(), model=PINNED_SQUARE)
    with pytest.raises(Invalid, match="needs rounds = 32"):
        prepare(holdout_evaluator(), rounds=16)


def test_rmse_is_still_rejected_in_evaluator_format_1() -> None:
    with pytest.raises(Invalid, match="metric is not one of"):
        parse_evaluator(evaluator(metric="rmse"))


def test_holdout_is_found_only_in_evaluator_format_2() -> None:
    assert find_holdout(holdout_evaluator()) == Holdout(HIDDEN_ROWS, "raw")
    others = [evaluator(), PYTHON_EVALUATOR, holdout_evaluator(format="evaluator/99"), holdout_evaluator(holdout=5)]
    assert [find_holdout(raw) for raw in others] == [None] * 4


@pytest.mark.parametrize("codec", Codec)
def test_cid_of_the_test_set_is_canonical_for_either_codec(codec: Codec) -> None:
    raw = holdout_evaluator(holdout={"rows": HIDDEN_ROWS, "codec": codec.label})
    assert find_test_set_cid(raw, bytes(range(32))) == BlockId(codec, bytes(range(32))).cid


def test_row_limit_of_an_expensive_model_is_the_most_operators_accept() -> None:
    sizes = [("h", "x", 1, 5000), ("g", "h", 5000, 5000), ("y", "g", 5000, 1)]
    model = architecture([node(name, "Linear", x, in_features=i, out_features=o) for name, x, i, o in sizes])
    most = count_max_rows(model, holdout_evaluator(), row_bytes=9)

    def validate(rows: int) -> None:
        raw = json.loads(holdout_evaluator()) | {"holdout": {"rows": rows, "codec": "dag-pb"}}
        validate_work(parse_architecture(model), parse_evaluator(json.dumps(raw).encode(), "exact"), BLOCKS)

    validate(most)
    with pytest.raises(Invalid, match="too much work"):
        validate(most + 1)


def test_row_limit_keeps_large_rows_and_header_within_the_file_limit() -> None:
    assert count_max_rows(SQUARE, holdout_evaluator(), row_bytes=MAX_DATA_BYTES // 1024) == 1023
