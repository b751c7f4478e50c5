"""Tests for competitions in the format `evaluator/4`, from the evaluator file to the report."""

import json
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save
from sklearn.metrics import root_mean_squared_log_error

from tests.kit.scoring.artefacts import SQUARE, architecture, encode_tensors, node, square_parameters
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, TRAINING_FILE, holdout_evaluator, holdout_request
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun, jackknife_lower_bound
from zarathustra.core.types import Attempt, Evaluation, OperatorId, TaskId
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.report import check_report, conclude, find_confidence_bound
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.versions import EVALUATOR_4, find_level
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.wire.evaluator import EvaluateResult, decode_result, encode_result

TASK, INPUT = TaskId(bytes(32)), bytes(32)
BASELINE, BARELY_BETTER = square_parameters(noise=0.07), square_parameters(noise=0.03)


async def run(**changes: Any) -> EvaluateResult:
    async def score(job: ScoringJob) -> ModelRun:
        return Dispatcher(worker.ENGINE).score(job)

    return decode_result(encode_result(await evaluate(score, holdout_request(**changes), "engine")))


async def test_plain_gain_is_certified_and_the_report_keeps_its_confidence_bound() -> None:
    evaluator = holdout_evaluator(format=EVALUATOR_4, gain="plain")
    result = await run(evaluator=evaluator, champion=BASELINE, challenger=BARELY_BETTER)
    conclusion = conclude(result, task_id=TASK, input_hash=INPUT)
    scores, report = conclusion.scores, conclusion.report
    bound = jackknife_lower_bound(result.champion_rounds, result.challenger_rounds)
    assert bound < 0 < scores.gain_lower_bound == scores.challenger_score - scores.champion_score
    assert find_confidence_bound(report) == scores.confidence_bound == bound
    artefacts = Artefacts(SQUARE, BASELINE, evaluator, b"{}", TRAINING_FILE)
    assert await score_test_set(artefacts, TEST_SET, [BARELY_BETTER]) == [scores]

    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    evaluation = Evaluation(TASK, Attempt(0), OperatorId(bytes(20)), INPUT, scores.code, *numbers, bytes(32))
    check_report(report, evaluation)
    with pytest.raises(Invalid, match="confidence bound"):
        check_report(report.replace(b'"confidenceBound":-', b'"confidenceBound":'), evaluation)


async def test_without_new_keys_the_report_equals_that_of_the_second_format() -> None:
    results = [await run(evaluator=holdout_evaluator(format=name)) for name in ("evaluator/2", EVALUATOR_4)]
    older, newer = (conclude(result, task_id=TASK, input_hash=INPUT).report for result in results)
    assert older == newer
    assert (json.loads(newer)["bound"], find_confidence_bound(newer)) == ("jackknife", None)


async def test_weights_and_several_targets_are_read_from_the_test_set() -> None:
    x, weights, noise = np.random.default_rng(1).integers(1, 9, (3, HIDDEN_ROWS, 1)).astype(np.float32)
    targets = x * [1, 2] + noise
    model = architecture([node("y", "Linear", "x", in_features=1, out_features=2, bias=False)])
    data = {"cid": "bafk", "rows": 700, "labels": {"y": 2, "w": 1}}
    evaluator = holdout_evaluator("rmsle", format=EVALUATOR_4, data=data, targets=2, weight="w")
    parameters = encode_tensors({"y.weight": np.array([[1.0], [2.0]])})
    rows = save({"x": x, "y": targets.astype(np.float32), "w": weights[:, 0].copy()})
    result = await run(architecture=model, evaluator=evaluator, champion=parameters, challenger=parameters, data=rows)
    expected = root_mean_squared_log_error(targets, x * [1, 2], sample_weight=weights[:, 0])
    measure = describe_evaluator(evaluator)
    assert measure.to_value(round(np.mean(result.champion_rounds))) == pytest.approx(expected, abs=1e-6)
    assert measure.name == "mean weighted RMSLE"


def test_format_is_detected_and_only_it_has_a_plain_gain() -> None:
    plain = holdout_evaluator(format=EVALUATOR_4, gain="plain")
    assert (list_used_formats(SQUARE, plain), find_level(plain)) == ([EVALUATOR_4], None)
    others = holdout_evaluator(gain="plain"), holdout_evaluator(format=EVALUATOR_4), b"not JSON"
    assert [ProjectSpec(evaluator=one).has_plain_gain for one in (plain, *others)] == [True, False, False, False]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"format": "evaluator/2", "gain": "plain"}, "gain"),
        ({"format": "evaluator/2", "metric": "mape"}, "metric is not one of"),
        ({"format": "evaluator/5", "metric": "pearson"}, "metric is not one of"),
        ({"format": "evaluator/5", "gain": "plain", "holdout": {"rows": 499, "codec": "raw"}}, "holdout.rows"),
        ({"format": "evaluator/6", "holdout": {"rows": 499, "codec": "raw"}}, "holdout.rows"),
        ({"format": "evaluator/6", "gain": "plain", "holdout": {"rows": 99, "codec": "raw"}}, "holdout.rows"),
        ({"metric": "subset_accuracy"}, "metric is not one of"),
        ({"gain": "sure"}, "gain must be"),
        ({"gain": ["plain"]}, "gain must be"),
        ({"weight": "x"}, "weight must name a label"),
        ({"weight": ["y"]}, "weight must name a label"),
        ({"targets": 0}, "targets"),
        ({"metric": "binary_f1"}, "needs a positive_class"),
        ({"metric": "binary_f1", "positive_class": 2}, "positive_class"),
        ({"metric": "auroc", "positive_class": 1}, "has no positive_class"),
    ],
)
def test_malformed_option_is_rejected(changes: dict[str, Any], message: str) -> None:
    with pytest.raises(Invalid, match=message):
        parse_evaluator(holdout_evaluator(**{"format": EVALUATOR_4, **changes}), "exact")
