"""Tests for loading and sampling labelled data sets: declared contents only, and labels stay with their rows."""

import json
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import (
    PINNED_SQUARE,
    SQUARE,
    SQUARE_ROWS,
    architecture,
    build_squares,
    data_evaluator,
    evaluator,
    node,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.work import prepare_evaluator

DATA = build_squares()
ROUNDS = 16
TOKENS = architecture(
    [node("e", "Embedding", "x", num_embeddings=4, embedding_dim=1), node("y", "Flatten", "e")],
    inputs=[{"id": "x", "shape": [1], "dtype": "int64"}],
    engine="cpu",
)


def prepare(data: bytes, raw_evaluator: bytes | None = None, raw_architecture: bytes = PINNED_SQUARE) -> Evaluator:
    return prepare_evaluator(
        parse_architecture(raw_architecture), raw_evaluator or data_evaluator(data), data, rounds=ROUNDS
    )


def refused(data: bytes, raw_evaluator: bytes | None = None, raw_architecture: bytes = PINNED_SQUARE) -> Reason:
    with pytest.raises(Invalid) as caught:
        prepare(data, raw_evaluator, raw_architecture)
    return caught.value.reason


def draw(prepared: Evaluator, parsed: Architecture, sub_seed: bytes = bytes(32)) -> Samples:
    return prepared.draw(parsed.inputs, sub_seed)


def test_sampling_keeps_labels_with_their_rows_and_covers_all_rows() -> None:
    prepared, parsed = (
        prepare(build_squares(300), data_evaluator(b"", rows=300, samples=4096)),
        parse_architecture(PINNED_SQUARE),
    )
    samples = draw(prepared, parsed)
    assert samples["x"].shape == (4096, 1)
    np.testing.assert_allclose(prepared.compute_targets(samples)[0], samples["x"] ** 2, rtol=1e-6)
    assert len(np.unique(samples["x"])) == 300
    other = draw(prepared, parsed, b"\1" * 32)
    assert not np.array_equal(samples["x"], other["x"])


def test_augmentation_changes_the_input_but_not_the_label() -> None:
    prepared = prepare(DATA, data_evaluator(DATA, augment=[{"change": "noise", "std": 0.1}]))
    samples = draw(prepared, parse_architecture(PINNED_SQUARE))
    shift = np.abs(samples["x"]) - np.sqrt(prepared.compute_targets(samples)[0])
    assert 0.05 < shift.std() < 0.15


def test_mixed_input_is_mostly_its_labelled_row_plus_one_other_row() -> None:
    data = build_squares(2, x=np.array([[0], [1]], np.uint8), y=np.array([0, 1], np.uint8))
    prepared = prepare(data, data_evaluator(data, rows=2, samples=1024, augment=[{"change": "flip"}, MIX]))
    samples = draw(prepared, parse_architecture(PINNED_SQUARE))
    distance = np.abs(samples["x"] - prepared.compute_targets(samples)[0])
    assert samples["x"].shape == (1024, 1)
    assert distance.max() <= 0.5
    assert 0.4 < (distance > 0).mean() < 0.6  # half of the time a row is mixed with itself


def test_cropped_input_is_cut_from_a_larger_stored_input() -> None:
    nodes = [node("y", "Linear", "x", in_features=3, out_features=1)]
    wide = architecture(nodes, inputs=[{"id": "x", "shape": [3]}], engine="cpu")
    stored = np.tile(np.arange(5, dtype=np.uint8), (10, 1))
    data = save({"x": stored, "y": np.zeros(10, np.float16)})
    declared = data_evaluator(data, rows=10, augment=[{"change": "crop", "by": 2}])
    samples = draw(prepare(data, declared, wide), parse_architecture(wide))
    assert samples["x"].dtype == np.float64
    np.testing.assert_array_equal(samples["x"] - samples["x"][:, :1], np.tile([0.0, 1.0, 2.0], (256, 1)))


def test_input_outside_the_data_set_uses_its_own_generator() -> None:
    two = architecture(
        [node("y", "Add", "x", "z")], inputs=[{"id": "x", "shape": [1]}, {"id": "z", "shape": [1]}], outputs=["y"]
    )
    inputs = {"x": {"generator": "data"}, "z": {"generator": "uniform", "low": 5, "high": 6}}
    samples = draw(prepare(DATA, data_evaluator(DATA, inputs=inputs), two), parse_architecture(two))
    assert np.abs(samples["x"]).max() <= 2
    assert samples["z"].min() >= 5


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"", Reason.BAD_DATA),
        (b"x" * 100, Reason.BAD_DATA),
        (build_squares(1_999), Reason.BAD_DATA),
        (build_squares(z=np.zeros(1)), Reason.BAD_DATA),
        (build_squares(y=np.zeros(SQUARE_ROWS, np.float64)), Reason.BAD_DATA),
        (build_squares(y=np.zeros((SQUARE_ROWS, 1), np.float32)), Reason.BAD_DATA),
        (build_squares(y=np.full(SQUARE_ROWS, np.nan, np.float32)), Reason.BAD_DATA),
        (build_squares(y=np.full(SQUARE_ROWS, -np.inf, np.float16)), Reason.BAD_DATA),
        (build_squares(y=np.full(SQUARE_ROWS, -(2**63), np.int64)), Reason.BAD_DATA),
        (build_squares(y=np.full(SQUARE_ROWS, 1_000_001, np.int64)), Reason.BAD_DATA),
        (DATA + b"x", Reason.BAD_DATA),
        (DATA[:-1], Reason.BAD_DATA),
        (bytes(MAX_DATA_BYTES + 1), Reason.OVERSIZE),
    ],
)
def test_file_that_differs_from_its_declaration_is_rejected(data: bytes, reason: Reason) -> None:
    assert refused(data) is reason


MIX = {"change": "mix", "share": 0.5}
WIDE_LABEL = {"data": {"cid": "bafk", "rows": 5, "labels": {"y": 20_000}}}


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"data": None}, Reason.BAD_JSON),
        ({"data": {"cid": "bafk"}}, Reason.BAD_JSON),
        ({"data": {"cid": 1, "rows": 5}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 0}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 2.0}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 5, "labels": {"x": 1}}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 5, "labels": {"y": 0}}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 5, "labels": {f"y{n}": 1 for n in range(9)}}}, Reason.BAD_EVALUATOR),
        ({"data": {"cid": "bafk", "rows": 2**26, "labels": {"y": 1}}}, Reason.TOO_EXPENSIVE),
        ({"data": {"cid": "bafk", "rows": 5, "labels": {"y": 65_536}}}, Reason.TOO_EXPENSIVE),
        (WIDE_LABEL, Reason.BAD_DATA),
        # Mixing needs two rows.
        (WIDE_LABEL | {"inputs": {"x": {"generator": "data", "augment": [MIX]}}}, Reason.TOO_EXPENSIVE),
        ({"target": "z"}, Reason.BAD_EVALUATOR),
        ({"inputs": {"x": {"generator": "uniform", "low": 0, "high": 1}}}, Reason.BAD_EVALUATOR),
        ({"inputs": {"x": {"generator": "data", "low": 0}}}, Reason.BAD_JSON),
        ({"inputs": {"z": {"generator": "data"}}, "target": "z"}, Reason.BAD_EVALUATOR),
    ],
)
def test_invalid_declaration_is_rejected_before_the_file_is_read(changes: Any, reason: Reason) -> None:
    assert refused(b"no data set", data_evaluator(DATA, **changes)) is reason


def test_augmentations_count_towards_the_work_limit() -> None:
    declared = {"data": {"cid": "bafk", "rows": 5, "labels": {"y": 250}}, "samples": 32_768}
    for count, reason in ((1, Reason.BAD_DATA), (8, Reason.TOO_EXPENSIVE)):
        raw = data_evaluator(DATA, augment=[{"change": "flip"}] * count, **declared)
        with pytest.raises(Invalid, match=f"^{reason.code}:"):
            prepare_evaluator(parse_architecture(PINNED_SQUARE), raw, b"no data set", rounds=128)


def test_multi_column_label_and_maximum_label_count_are_loaded() -> None:
    labels = {f"y{number}": number + 1 for number in range(8)}
    columns = {name: np.full((5, *([count] if count > 1 else [])), 1e6, np.float32) for name, count in labels.items()}
    data = save({"x": np.zeros((5, 1), np.float32), **columns})
    raw = data_evaluator(data, data={"cid": "bafk", "rows": 5, "labels": labels}, target="y7")
    samples = draw(prepare(data, raw), parse_architecture(PINNED_SQUARE))
    assert prepare(data, raw).compute_targets(samples)[0].shape == (256, 8)


def test_generated_integer_input_need_not_be_in_the_data_set() -> None:
    inputs = [{"id": "x", "shape": [1]}, {"id": "n", "shape": [1], "dtype": "int64"}]
    nodes = [node("e", "Embedding", "n", num_embeddings=4, embedding_dim=1), node("f", "Flatten", "e")]
    two = architecture([*nodes, node("y", "Add", "x", "f")], inputs=inputs)
    generators = {"x": {"generator": "data"}, "n": {"generator": "integers", "low": 0, "high": 3}}
    samples = draw(prepare(DATA, data_evaluator(DATA, inputs=generators), two), parse_architecture(two))
    assert set(samples["n"][:, 0]) == {0, 1, 2, 3}


@pytest.mark.parametrize(
    ("values", "augment", "reason"),
    [
        (np.arange(4), (), None),
        (np.arange(4, dtype=np.uint8), (), None),
        (np.zeros(4, np.int64), (), None),
        (np.arange(5), (), Reason.BAD_DATA),
        (np.arange(-1, 3), (), Reason.BAD_DATA),
        (np.arange(4, dtype=np.float32), (), Reason.BAD_DATA),
        (np.arange(4), [{"change": "flip"}], Reason.BAD_EVALUATOR),
    ],
)
def test_embedding_indices_in_the_data_set_must_be_in_range(values: Any, augment: Any, reason: Reason | None) -> None:
    data = save({"x": values.reshape(-1, 1), "y": np.zeros(len(values), np.float32)})
    declared = data_evaluator(data, rows=len(values), augment=augment)
    if reason is None:
        assert draw(prepare(data, declared, TOKENS), parse_architecture(TOKENS))["x"].dtype == np.int64
    else:
        assert refused(data, declared, TOKENS) is reason


SEED = Seed(bytes(range(32)))


def draw_task(rows: int, *, rounds: int = ROUNDS, **changes: Any) -> list[Samples]:
    """Return each round's samples for a task whose data set has the row number as x."""
    data = save({"x": np.arange(rows, dtype=np.int64).reshape(-1, 1), "y": np.arange(rows, dtype=np.int64)})
    declared = json.loads(data_evaluator(data, rows=rows, **({"metric": "mse"} | changes)))
    samples = {} if "samples" in changes else {"samples": None}
    raw = json.dumps({name: value for name, value in (declared | samples).items() if value is not None}).encode()
    parsed = parse_architecture(SQUARE)
    draw_round = prepare_evaluator(parsed, raw, data, rounds).open_task(parsed.inputs, SEED, rounds)
    return [draw_round(number) for number in range(rounds)]


@pytest.mark.parametrize(
    ("rows", "rounds", "changes", "samples"),
    [
        (64, 16, {}, 4),
        (1797, 32, {}, 56),
        (1797, 32, {"augment": [{"change": "mix", "share": 0.5}]}, 28),
        (1797, 32, {"samples": 20, "metric": "cross_entropy"}, 20),
        (40_000, 16, {}, 1024),
        (4_096, 16, {"metric": "r2"}, 256),
    ],
)
def test_exact_engine_uses_no_row_twice_in_a_task(rows: int, rounds: int, changes: Any, samples: int) -> None:
    drawn = draw_task(rows, rounds=rounds, **changes)
    labels = np.concatenate([one["y"] for one in drawn])
    assert {len(one["x"]) for one in drawn} == {samples}
    assert len(np.unique(labels)) == labels.size == rounds * samples
    assert abs(labels.mean() / rows - 0.5) < 0.2  # sampled from the whole file
    assert not np.array_equal(labels, np.sort(labels))


def test_mixed_samples_use_no_row_twice_in_a_task() -> None:
    """The betting test assumes independent samples, and samples that share a row are not independent."""
    drawn = draw_task(128, augment=[{"change": "mix", "share": 0.5}])
    own, mixed = (np.concatenate([one[name].ravel() for one in drawn]) for name in ("y", "x"))
    assert own.size == 64
    assert (own != mixed).all()
    others = set(range(128)) - set(own.tolist())
    assert len(others) == 64  # each of these is mixed into one sample


def test_same_seed_selects_the_same_rows() -> None:
    first, again = draw_task(640), draw_task(640)
    for one, other in zip(first, again, strict=True):
        np.testing.assert_array_equal(one["x"], other["x"])


@pytest.mark.parametrize("raw_architecture", [PINNED_SQUARE, SQUARE])
def test_rounds_use_their_sub_seeds_when_rows_are_not_partitioned(raw_architecture: bytes) -> None:
    parsed = parse_architecture(raw_architecture)
    is_exact = parsed.engine == "exact"
    prepared = prepare(*((b"", evaluator()) if is_exact else (DATA, None)), raw_architecture)
    draw_round = prepared.open_task(parsed.inputs, SEED, ROUNDS)
    for number in (0, 7):
        expected = prepared.draw(parsed.inputs, sub_seed(SEED, number))
        np.testing.assert_array_equal(draw_round(number)["x"], expected["x"])


@pytest.mark.parametrize(
    ("rows", "changes", "message"),
    [
        (63, {}, "too few rows"),
        (127, {"augment": [{"change": "mix", "share": 0.5}]}, "too few rows"),
        (
            640,
            {"samples": 41},
            "too few rows: a task uses each row at most once (rows=640 needed=656 rounds=16 samples=41)",
        ),
        (640, {"samples": 3}, "samples is not an integer in its range"),
        (4_095, {"metric": "r2"}, "too few rows"),
        (8_000, {"metric": "f1", "samples": 255}, "samples is not an integer in its range"),
    ],
)
def test_data_set_must_have_enough_rows_for_all_rounds(rows: int, changes: Any, message: str) -> None:
    with pytest.raises(Invalid) as caught:
        draw_task(rows, **changes)
    assert caught.value.reason is Reason.BAD_EVALUATOR
    assert message in str(caught.value)


def test_more_rows_than_a_task_can_use_are_too_expensive() -> None:
    declared = {"data": {"cid": "bafk", "rows": 2**23 + 1, "labels": {"y": 1}}}
    assert refused(b"no data set", data_evaluator(DATA, **declared), SQUARE) is Reason.TOO_EXPENSIVE
