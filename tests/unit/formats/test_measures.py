"""Tests that every metric a project can use has a readable description and is shown in its usual unit."""

import json

import pytest

from tests.kit.paths import ROOT
from tests.kit.scoring.artefacts import data_evaluator, evaluator
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.formats.evaluators.goals import METRIC_NAMES
from zarathustra.formats.measures import describe_evaluator, describe_test_data
from zarathustra.formats.preprocessing import NumberColumn, TablePreprocessing, Target, encode_preprocessing

LANGUAGE = json.loads((ROOT / "examples" / "language" / "evaluator.json").read_text(encoding="utf-8"))
DRAWN = {
    "format": "evaluator/1",
    "inputs": {"x": {"generator": "uniform", "low": 0, "high": 1}},
    "target": "x < 0.5",
}


@pytest.mark.parametrize("metric", METRIC_NAMES)
def test_every_metric_has_a_description(metric: str) -> None:
    document = LANGUAGE if metric == LANGUAGE["metric"] else {**DRAWN, "metric": metric}
    measure = describe_evaluator(json.dumps(document).encode())
    assert (measure.metric, bool(measure.words), measure.best in (0, 1_000_000)) == (metric, True, True)


def test_tokens_of_known_length_are_scored_in_bits_per_byte() -> None:
    in_nats = {name: value for name, value in LANGUAGE.items() if name != "bytes_per_token"}
    words = [describe_evaluator(json.dumps(one).encode()).words for one in (LANGUAGE, in_nats)]
    assert ["bits" in one for one in words] == [True, False]


@pytest.mark.parametrize(
    ("metric", "score", "shown", "gain"),
    [
        ("accuracy", 790_300, "accuracy 0.7903", "0.01000"),
        ("r2", -41_000, "R² -0.04100", "0.01000"),
        ("cross_entropy", -452_100, "log loss 0.4521", "0.01000"),
        ("mae", -250_000, "MAE 20,000", "800.0"),
        ("mse", -250_000, "MSE 1,600,000,000", "64,000,000"),
        ("mae", 0, "MAE 0", "800.0"),
    ],
)
def test_on_chain_score_is_shown_as_the_usual_metric_in_target_units(
    metric: str, score: int, shown: str, gain: str
) -> None:
    measure = describe_evaluator(json.dumps({**DRAWN, "metric": metric}).encode()).in_target_unit(80_000)
    assert (measure.format_score(score), measure.format_gain(10_000)) == (shown, gain)


@pytest.mark.parametrize(("scale", "shown"), [(80_000.0, "RMSE 20,000"), (1e308, "RMSE 0.2500"), (-1.0, "RMSE 0.2500")])
def test_score_uses_the_preprocessing_scale_unless_it_is_implausible(scale: float, shown: str) -> None:
    table = TablePreprocessing((NumberColumn("x", 0, 0, 1, 10),), Target("price", scale=scale))
    assert describe_evaluator(holdout_evaluator(), encode_preprocessing(table)).format_score(-250_000) == shown


def test_description_calls_test_data_secret_only_when_it_is() -> None:
    hidden, public, generated = map(describe_evaluator, (holdout_evaluator(), data_evaluator(b"rows"), evaluator()))
    assert "hidden test set of 501 rows" in describe_test_data(hidden, is_gated=True)
    assert "public rows; contributors can train on all of" in describe_test_data(public)
    assert "gate" in describe_test_data(public, is_gated=True)
    assert "generated" in describe_test_data(generated)
