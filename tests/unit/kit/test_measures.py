"""The words for what an evaluator measures: there are some for whatever a stranger's project may name."""

import json

import pytest

from tests.kit.paths import ROOT
from zarathustra.formats.evaluators.goals import METRIC_NAMES
from zarathustra.kit.measures import describe_evaluator

LANGUAGE = json.loads((ROOT / "examples" / "language" / "evaluator.json").read_text(encoding="utf-8"))
DRAWN = {
    "format": "evaluator/1",
    "inputs": {"x": {"generator": "uniform", "low": 0, "high": 1}},
    "target": "x < 0.5",
}


@pytest.mark.parametrize("metric", METRIC_NAMES)
def test_describe_evaluator__each_metric__has_words(metric: str) -> None:
    evaluator = LANGUAGE if metric == LANGUAGE["metric"] else {**DRAWN, "metric": metric}
    measure = describe_evaluator(json.dumps(evaluator).encode())
    assert (measure.metric, bool(measure.words), measure.best in (0, 1_000_000)) == (metric, True, True)


def test_describe_evaluator__tokens_of_known_length__are_scored_in_bits_a_byte() -> None:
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
def test_measure__on_chain_score__is_shown_as_the_usual_number_in_the_targets_unit(
    metric: str, score: int, shown: str, gain: str
) -> None:
    measure = describe_evaluator(json.dumps({**DRAWN, "metric": metric}).encode()).in_target_unit(80_000)
    assert (measure.format_score(score), measure.format_gain(10_000)) == (shown, gain)
