"""`evaluator/9` can declare a test set of up to 256 MiB, beside a model that leaves room for it, and hold int16."""

import json
from math import prod

import numpy as np
import pytest
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import SQUARE, architecture, node
from tests.kit.scoring.holdout import TEST_SET, holdout_evaluator, large_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, parse_evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS, find_test_set_limit
from zarathustra.formats.parameters import compute_max_test_set_bytes
from zarathustra.formats.work import count_max_rows, prepare_evaluator, validate_work

PHOTO = (3, 224, 224)
VECTOR = (1, 8192)
LABELLED = {"cid": "bafk", "rows": 100, "labels": {"y": 1}}


def prepare(evaluator: bytes, data: bytes = TEST_SET, model: bytes = SQUARE) -> Evaluator:
    return prepare_evaluator(parse_architecture(model), evaluator, data, BLOCKS)


def build_linear(shape: tuple[int, ...], width: int = 1, **changes: object) -> bytes:
    nodes = [
        node("h", "Linear", "x", in_features=shape[-1], out_features=width),
        node("f", "Flatten", "h"),
        node("y", "Linear", "f", in_features=width * prod(shape[:-1]), out_features=1),
    ]
    return json.dumps(json.loads(architecture(nodes, inputs=[{"id": "x", "shape": shape}])) | changes).encode()


def test_limit_is_the_declared_size_or_that_of_any_data_set() -> None:
    assert find_test_set_limit(large_evaluator(100 << 20)) == 100 << 20
    others = [holdout_evaluator(), holdout_evaluator(format="evaluator/9"), large_evaluator(format="evaluator/8"), b""]
    assert {find_test_set_limit(evaluator) for evaluator in others} == {MAX_DATA_BYTES}


@pytest.mark.parametrize("size", [MAX_DATA_BYTES - 1, MAX_TEST_SET_BYTES + 1, "1", None, True])
def test_size_out_of_range_is_rejected(size: object) -> None:
    with pytest.raises(Invalid, match=r"holdout\.bytes"):
        prepare(large_evaluator(size))


def test_evaluator_8_has_neither_a_size_nor_int16() -> None:
    shorts = save({name: values.astype(np.int16) for name, values in load(TEST_SET).items()})
    assert prepare(holdout_evaluator(format="evaluator/9"), shorts).hidden_data.tensors["x"].dtype == np.int16
    with pytest.raises(Invalid, match=r"^bad_data:"):
        prepare(holdout_evaluator(format="evaluator/8"), shorts)
    with pytest.raises(Invalid, match="holdout has wrong keys"):
        prepare(large_evaluator(format="evaluator/8"))


def test_only_the_test_set_may_exceed_64_mib_and_only_up_to_the_declared_size() -> None:
    rows, shape = 512, (512, 256)
    file = save({"x": np.zeros((rows, *shape), np.uint8), "y": np.zeros(rows, np.uint8)})
    model = build_linear(shape)
    assert prepare(large_evaluator(len(file), rows=rows, data=LABELLED), file, model).hidden_data.tensors["x"].size
    with pytest.raises(Invalid, match=r"^oversize:"):
        prepare(large_evaluator(len(file) - 1, rows=rows, data=LABELLED), file, model)
    with pytest.raises(Invalid, match=r"^oversize:"):
        prepare(large_evaluator(rows=rows + 1, data=LABELLED | {"rows": rows}), file, model)


def test_1783_photos_fit_instead_of_445() -> None:
    model, row_bytes = build_linear(PHOTO), prod(PHOTO) + 1
    assert count_max_rows(model, holdout_evaluator(format="evaluator/9"), row_bytes=row_bytes) == 445
    assert count_max_rows(model, large_evaluator(), row_bytes=row_bytes) == 1783
    prepared = parse_evaluator(large_evaluator(rows=1783, data=LABELLED), "exact")
    validate_work(parse_architecture(model), prepared, BLOCKS)


@pytest.mark.parametrize(
    ("width", "frozen", "limit"),
    [
        (6_000, [], MAX_TEST_SET_BYTES),
        (6_200, [], MAX_DATA_BYTES),  # two weights files of over 192 MiB
        (8_100, ["h"], MAX_TEST_SET_BYTES),
        (8_200, ["h"], MAX_DATA_BYTES),  # over 256 MiB as float32
    ],
)
def test_large_model_leaves_no_room_for_a_large_test_set(width: int, frozen: list[str], limit: int) -> None:
    base = {"base": {"cid": "bafk", "nodes": frozen}} if frozen else {}
    model = build_linear(VECTOR, width, engine="float32-large", **base)
    assert compute_max_test_set_bytes(parse_architecture(model)) == limit
    assert count_max_rows(model, large_evaluator(), row_bytes=1 << 20) == (limit >> 20) - 1


def test_declared_size_is_rejected_beside_a_large_model() -> None:
    model = parse_architecture(build_linear(VECTOR, 6_200, engine="float32-large"))
    validate_work(model, parse_evaluator(holdout_evaluator(format="evaluator/9"), model.engine), BLOCKS)
    with pytest.raises(Invalid, match="weights and base total at most 256 MiB"):
        validate_work(model, parse_evaluator(large_evaluator(), model.engine), BLOCKS)
