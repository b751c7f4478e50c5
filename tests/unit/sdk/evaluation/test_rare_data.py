"""Tests that the project check finds rarely sampled inputs that have no valid target or score."""

from typing import Any

import pytest

from tests.kit.scoring.artefacts import (
    architecture,
    build_squares,
    constant_parameters,
    data_evaluator,
    evaluator,
    node,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.work import prepare_evaluator
from zarathustra.sdk.evaluation.rare_data import validate_sampled_data
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.publishing.owner import check_artefacts

LINEAR = architecture([node("y", "Linear", "x", in_features=1, out_features=1)])
METADATA = b'{"format": "metadata/1", "title": "x"}'


def declare(target: str, *, high: int = 1_000_000, metric: str = "mse") -> bytes:
    return evaluator(inputs={"x": {"generator": "integers", "low": 0, "high": high}}, target=target, metric=metric)


def check(declared: bytes, data: bytes = b"") -> None:
    parameters = constant_parameters(LINEAR, 0.1)
    check_artefacts(Artefacts(LINEAR, parameters, declared, METADATA, data), rounds=MIN_ROUNDS)


@pytest.mark.parametrize(
    "target, metric, sample",
    [
        ("x/x", "mse", r"x=\[0\.0\]"),
        ("log(x)", "mse", r"x=\[0\.0\]"),
        ("1/(x-777777)", "mse", r"x=\[777777\.0\]"),
        ("x>=999999", "accuracy", None),
        ("(x>0)+(x>999999)", "accuracy", r"target=\[2\.0\] x=\[1000000\.0\]"),
    ],
)
def test_one_input_in_a_million_with_an_invalid_target_is_reported(
    target: str, metric: str, sample: str | None
) -> None:
    declared = declare(target, metric=metric)
    if sample is None:
        check(declared)
        return
    with pytest.raises(Invalid, match=sample):
        check(declared)


def test_row_with_an_undefined_target_is_reported() -> None:
    data = build_squares(rows=5_001)  # the middle row has x = 0
    check(data_evaluator(data, rows=5_001), data)
    with pytest.raises(Invalid, match="row=2500"):
        check(data_evaluator(data, rows=5_001, target="1/y", metric="mse"), data)


@pytest.mark.parametrize("changes", [{"target": "x*0"}, {"target": "x<0", "high": 9, "metric": "auroc"}])
def test_unscorable_round_is_rejected_with_its_seed(changes: dict[str, Any]) -> None:
    parsed = parse_architecture(LINEAR)
    evaluator = prepare_evaluator(parsed, declare(**{"metric": "r2", **changes}), b"", MIN_ROUNDS)
    with pytest.raises(Invalid, match=r"undefined .*seed=[0-9a-f]{64} round=0"):
        validate_sampled_data(parsed, evaluator, MIN_ROUNDS)
