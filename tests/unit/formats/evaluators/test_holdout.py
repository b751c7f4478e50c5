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
def test_prepare_evaluator__file_with_either_row_count__is_loaded(file: bytes, rows: int) -> None:
    data = prepare(holdout_evaluator(), file).data
    assert data is not None
    assert data.rows == len(data.tensors["y"]) == rows


@pytest.mark.parametrize("file", [save(build_rows(HIDDEN_ROWS + 1, seed=3)), TEST_SET[:-1], b""], ids=["a", "b", "c"])
def test_prepare_evaluator__any_other_file__is_refused(file: bytes) -> None:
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
def test_prepare_evaluator__malformed_or_random__is_refused(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(Invalid, match=message):
        prepare(holdout_evaluator(**changes))


def test_prepare_evaluator__inexact_engine_or_other_rounds__is_refused() -> None:
    with pytest.raises(Invalid, match="needs the engine exact"):
        prepare(holdout_evaluator(), model=PINNED_SQUARE)
    with pytest.raises(Invalid, match="needs rounds = 32"):
        prepare(holdout_evaluator(), rounds=16)


def test_parse_evaluator__rmse_in_the_first_format__is_refused_as_by_earlier_releases() -> None:
    with pytest.raises(Invalid, match="metric is not one of"):
        parse_evaluator(evaluator(metric="rmse"))


def test_find_holdout__only_the_second_format__has_one() -> None:
    assert find_holdout(holdout_evaluator()) == Holdout(HIDDEN_ROWS, "raw")
    others = [evaluator(), PYTHON_EVALUATOR, holdout_evaluator(format="evaluator/9"), holdout_evaluator(holdout=5)]
    assert [find_holdout(raw) for raw in others] == [None] * 4


@pytest.mark.parametrize("codec", Codec)
def test_find_test_set_cid__either_codec__is_the_stores_canonical_cid(codec: Codec) -> None:
    raw = holdout_evaluator(holdout={"rows": HIDDEN_ROWS, "codec": codec.label})
    assert find_test_set_cid(raw, bytes(range(32))) == BlockId(codec, bytes(range(32))).cid


def test_count_max_rows__expensive_model__is_the_most_that_operators_accept() -> None:
    sizes = [("h", "x", 1, 5000), ("g", "h", 5000, 5000), ("y", "g", 5000, 1)]
    model = architecture([node(name, "Linear", x, in_features=i, out_features=o) for name, x, i, o in sizes])
    most = count_max_rows(model, holdout_evaluator(), row_bytes=9)

    def validate(rows: int) -> None:
        raw = json.loads(holdout_evaluator()) | {"holdout": {"rows": rows, "codec": "dag-pb"}}
        validate_work(parse_architecture(model), parse_evaluator(json.dumps(raw).encode(), "exact"), BLOCKS)

    validate(most)
    with pytest.raises(Invalid, match="too much work"):
        validate(most + 1)


def test_count_max_rows__large_rows__fit_into_a_file_with_its_header() -> None:
    assert count_max_rows(SQUARE, holdout_evaluator(), row_bytes=MAX_DATA_BYTES // 1024) == 1023
