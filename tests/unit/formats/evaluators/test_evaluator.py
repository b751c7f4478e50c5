"""Tests for the declarative (JSON) evaluator: parsing, sampling inputs and computing targets."""

import json
from typing import Any

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SQUARE, evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Input, parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES

INPUTS = parse_architecture(SQUARE).inputs


def refused(raw: bytes) -> Reason:
    with pytest.raises(Invalid) as caught:
        parse_evaluator(raw)
    return caught.value.reason


def with_input(**generator: Any) -> bytes:
    return evaluator(inputs={"x": generator})


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (b"def evaluate(model, rng): ...", Reason.BAD_JSON),
        (b" " * (MAX_EVALUATOR_BYTES + 1), Reason.OVERSIZE),
        (evaluator(format="evaluator/99"), Reason.BAD_FORMAT),
        (evaluator(more=1), Reason.BAD_JSON),
        (evaluator(inputs=[]), Reason.BAD_JSON),
        (evaluator(inputs={"x": 1}), Reason.BAD_JSON),
        (evaluator(metric="loss"), Reason.BAD_EVALUATOR),
        (evaluator(metric=["r2"]), Reason.BAD_EVALUATOR),
        (evaluator(target=3), Reason.BAD_EVALUATOR),
        (evaluator(target="z*z"), Reason.BAD_EVALUATOR),
        (evaluator(target="import os"), Reason.BAD_EVALUATOR),
        (evaluator(samples=255), Reason.BAD_EVALUATOR),
        (evaluator(samples=65_537), Reason.BAD_EVALUATOR),
        (evaluator(samples=1024.0), Reason.BAD_EVALUATOR),
        (evaluator(samples=True), Reason.BAD_EVALUATOR),
        (with_input(generator="urandom", low=0, high=1), Reason.BAD_EVALUATOR),
        (with_input(generator="uniform", low=1, high=1), Reason.BAD_EVALUATOR),
        (with_input(generator="uniform", low=0), Reason.BAD_JSON),
        (with_input(generator="uniform", low=0, high=2e6), Reason.BAD_EVALUATOR),
        (with_input(generator="uniform", low=0, high="1"), Reason.BAD_EVALUATOR),
        (with_input(generator="data"), Reason.BAD_JSON),
        (with_input(generator="normal", mean=0, std=0), Reason.BAD_EVALUATOR),
        (with_input(generator="normal", low=0, high=1), Reason.BAD_JSON),
        (with_input(generator="integers", low=0, high=1.5), Reason.BAD_EVALUATOR),
        (with_input(generator="integers", low=2, high=1), Reason.BAD_EVALUATOR),
        (with_input(generator="grid", low=0, high=0), Reason.BAD_EVALUATOR),
    ],
)
def test_invalid_evaluator_file_is_rejected(raw: bytes, reason: Reason) -> None:
    assert refused(raw) is reason


def test_sample_count_defaults_to_1024() -> None:
    document = json.loads(evaluator())
    del document["samples"]
    assert parse_evaluator(json.dumps(document).encode()).samples == 1024


@pytest.mark.parametrize(
    ("generator", "low", "high", "mean"),
    [
        ({"generator": "uniform", "low": -2, "high": 4}, -2, 4, 1),
        ({"generator": "normal", "mean": 5, "std": 0.5}, 2, 8, 5),
        ({"generator": "integers", "low": 0, "high": 9}, 0, 9, 4.5),
        ({"generator": "integers", "low": 3, "high": 3}, 3, 3, 3),
        ({"generator": "grid", "low": 0, "high": 1}, 0, 1, 0.5),
    ],
)
def test_generator_covers_its_range(generator: dict[str, Any], low: float, high: float, mean: float) -> None:
    parsed = parse_evaluator(evaluator(inputs={"x": generator}, samples=4096))
    values = parsed.draw(INPUTS, bytes(32))["x"]
    assert values.shape == (4096, 1)
    assert low <= values.min() <= low + (high - low) / 4
    assert high - (high - low) / 4 <= values.max() <= high
    assert values.mean() == pytest.approx(mean, abs=0.2)


def test_integer_generator_includes_both_bounds() -> None:
    parsed = parse_evaluator(with_input(generator="integers", low=-1, high=2))
    assert set(parsed.draw(INPUTS, bytes(32))["x"][:, 0]) == {-1, 0, 1, 2}


def test_samples_are_equal_only_for_the_same_sub_seed() -> None:
    parsed = parse_evaluator(evaluator())
    first, again = parsed.draw(INPUTS, bytes(32))["x"], parsed.draw(INPUTS, bytes(32))["x"]
    other = parsed.draw(INPUTS, b"\x01" + bytes(31))["x"]
    np.testing.assert_array_equal(first, again)
    assert not np.isin(first, other).any()


def test_grid_is_evenly_spaced_and_shifts_each_round() -> None:
    parsed = parse_evaluator(with_input(generator="grid", low=0, high=1))
    first, other = parsed.draw(INPUTS, bytes(32))["x"], parsed.draw(INPUTS, b"\x01" * 32)["x"]
    np.testing.assert_allclose(np.diff(np.sort(first[:, 0])), 1 / 256, rtol=1e-9)
    assert first.min() != other.min()


def test_two_grids_cover_the_plane_in_shuffled_order() -> None:
    """The betting test assumes independent samples, and sorted samples are not independent."""
    grid = {"generator": "grid", "low": 0, "high": 1}
    parsed = parse_evaluator(evaluator(inputs={"x": grid, "z": grid}))
    drawn = parsed.draw((*INPUTS, Input("z", (1,), is_integer=False)), bytes(32))
    correlations = np.corrcoef([drawn["x"][:, 0], drawn["z"][:, 0], np.arange(256)])
    assert np.abs(correlations - np.eye(3)).max() < 0.2


def test_square_target_equals_the_squared_input() -> None:
    parsed = parse_evaluator(evaluator())
    samples = parsed.draw(INPUTS, bytes(32))
    np.testing.assert_array_equal(parsed.compute_targets(samples)[0], samples["x"] ** 2)


def test_constant_target_has_one_row_per_sample() -> None:
    parsed = parse_evaluator(evaluator(target="1"))
    assert parsed.compute_targets(parsed.draw(INPUTS, bytes(32)))[0].shape == (256, 1)


@pytest.mark.parametrize("target", ["log(x)", "1/(x-x)", "sqrt(x)"])
def test_non_finite_target_is_rejected(target: str) -> None:
    parsed = parse_evaluator(evaluator(target=target))
    with pytest.raises(Invalid, match=r"^bad_score:"):
        parsed.compute_targets(parsed.draw(INPUTS, bytes(32)))
