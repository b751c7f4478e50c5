"""Tests for parsing an evaluator's goals (target and metric), for one model output or several."""

import json
from typing import Any

import pytest

from tests.kit.scoring.artefacts import TWO_OUTPUTS, evaluator, two_output_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.work import validate_work

WHOLE = {"target": "x", "metric": "mse", "loss_range": 4}


def refuse(raw: bytes) -> Reason:
    with pytest.raises(Invalid) as caught:
        parse_evaluator(raw)
    return caught.value.reason


def with_outputs(**outputs: Any) -> bytes:
    document = json.loads(two_output_evaluator())
    return json.dumps(document | {"outputs": outputs}).encode()


def test_each_output_has_its_own_goal() -> None:
    square, sign = parse_evaluator(two_output_evaluator()).goals
    assert (square.output, square.metric, square.loss_range, square.weight) == ("square", "mse", 4.0, 0.5)
    assert (sign.output, sign.metric, sign.loss_range, sign.weight) == ("sign", "cross_entropy", 8.0, 1.0)


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (with_outputs(y=WHOLE), Reason.BAD_EVALUATOR),
        (with_outputs(**dict.fromkeys("abcde", WHOLE)), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z=WHOLE | {"metric": "r2"}), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z=WHOLE | {"metric": "f1"}), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z=WHOLE | {"target": "w"}), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z=WHOLE | {"weight": 0}), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z=WHOLE | {"weight": 250}), Reason.BAD_EVALUATOR),
        (with_outputs(y=WHOLE, z={"target": "x", "metric": "mse"}), Reason.BAD_JSON),
        (with_outputs(y=WHOLE, z=5), Reason.BAD_JSON),
        (evaluator(outputs={"y": WHOLE, "z": WHOLE}), Reason.BAD_JSON),
        (evaluator(metric="f1", loss_range=4), Reason.BAD_EVALUATOR),
    ],
)
def test_invalid_output_goals_are_rejected(raw: bytes, reason: Reason) -> None:
    assert refuse(raw) is reason


def test_maximum_loss_and_output_count_are_accepted() -> None:
    assert parse_evaluator(with_outputs(y=WHOLE, z=WHOLE | {"weight": 249}))
    assert len(parse_evaluator(with_outputs(**dict.fromkeys("abcd", WHOLE))).goals) == 4
    assert parse_evaluator(evaluator(loss_range=1000)).goals[0].loss_range == 1000


@pytest.mark.parametrize("raw", [evaluator(), with_outputs(square=WHOLE, y=WHOLE)])
def test_output_without_a_goal_is_rejected(raw: bytes) -> None:
    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        validate_work(parse_architecture(TWO_OUTPUTS), parse_evaluator(raw), 16)
