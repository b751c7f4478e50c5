"""Tests for scores on a hidden test set, against scikit-learn's metrics and a textbook jackknife."""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import load, save
from scipy import special, stats
from sklearn import metrics as oracle

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import (
    HIDDEN_ROWS,
    TEST_SET,
    TRAINING_FILE,
    holdout_evaluator,
    holdout_job,
    holdout_request,
)
from tests.kit.scoring.languages import LENGTH, language_job
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.promotion import ModelRun, mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Seed, TaskId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.report import compute_scores, conclude
from zarathustra.legacy.exact_engine.graph import Graph
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.holdout import OUT_OF_RANGE, compute_lower_bound, compute_pseudo_values
from zarathustra.scoring.jobs import ScoringJob, encode_run, parse_run
from zarathustra.sdk.evaluation.dry_runs import judge
from zarathustra.wire.evaluator import EvaluateResult, decode_result, encode_result

score_job = Dispatcher(worker.ENGINE).score
ROWS = 517  # blocks of 16 and of 17 rows
ORACLES: dict[str, Callable[[Any, Any], float]] = {
    "accuracy": lambda y, outputs: oracle.accuracy_score(y, outputs.argmax(1)),
    "cross_entropy": lambda y, outputs: -oracle.log_loss(y, special.softmax(outputs, 1)),
    "f1": lambda y, outputs: oracle.f1_score(y, outputs.argmax(1), average="macro"),
    "auroc": oracle.roc_auc_score,
    "mse": lambda y, outputs: -oracle.mean_squared_error(y, outputs),
    "rmse": lambda y, outputs: -oracle.root_mean_squared_error(y.ravel(), outputs.ravel()),
    "mae": lambda y, outputs: -oracle.mean_absolute_error(y, outputs),
    "r2": lambda y, outputs: oracle.r2_score(y, outputs, multioutput="variance_weighted"),
}


def draw(metric: str) -> tuple[Any, Any, Any]:
    """Sample targets, and the outputs of a worse and a better model."""
    random = np.random.default_rng(5)
    if metric == "auroc":
        truth = targets = (random.random((ROWS, 1)) < 0.2).astype(float)
    elif metric in ("accuracy", "cross_entropy", "f1"):
        targets = random.integers(0, 3, (ROWS, 1)).astype(float)
        truth = np.eye(3)[targets[:, 0].astype(int)]
    else:
        truth = targets = random.normal(3, 2, (ROWS, 2))
    worse, better = (np.round(truth + random.normal(0, noise, truth.shape), 1) for noise in (1.2, 0.7))  # with ties
    return targets, worse, better


@pytest.mark.parametrize("metric", ORACLES)
def test_lower_bound_equals_the_jackknife_of_the_sklearn_score(metric: str) -> None:
    targets, *models = draw(metric)
    block = np.arange(ROWS) * 32 // ROWS
    kept = [block != number for number in range(-1, 32)]
    old, new = (np.array([ORACLES[metric](targets[rows], outputs[rows]) for rows in kept]) for outputs in models)
    expected = (new - old)[0] - stats.t.isf(0.001, 31) * np.sqrt(31) * (new - old)[1:].std()

    baseline, challenger = (compute_pseudo_values(metric, outputs, targets) for outputs in models)
    assert (mean_score(baseline), mean_score(challenger)) == (round(old[0] * 1e6), round(new[0] * 1e6))
    assert compute_lower_bound(baseline, challenger) == pytest.approx(expected * 1e6, abs=3)


def test_pseudo_values_do_not_clip_a_huge_loss() -> None:
    outputs = np.zeros((640, 1))
    outputs[7] = 100
    assert mean_score(compute_pseudo_values("mse", outputs, np.zeros((640, 1)))) == -15_625_000


def test_pseudo_values_do_not_clip_a_token_loss_over_1000_nats() -> None:
    outputs = np.tile([50.0, 0.0], (640, 1))
    outputs[7] = 0, 6400
    assert mean_score(compute_pseudo_values("next_token", outputs, np.zeros((640, 1)))) == -10_000_000


@pytest.mark.parametrize("metric", ["auroc", "r2"])
def test_pseudo_values_are_undefined_if_the_target_varies_in_one_block_only(metric: str) -> None:
    targets = (np.arange(ROWS) < 5).astype(float).reshape(-1, 1)
    with pytest.raises(Invalid, match=r"^bad_score:"):
        compute_pseudo_values(metric, targets, targets)


def test_f1_averages_the_other_classes_if_a_class_is_in_one_block_only() -> None:
    targets = (np.arange(ROWS) < 5).astype(float).reshape(-1, 1)
    assert compute_pseudo_values("f1", targets - 0.5, targets) == (1_000_000,) * 32


async def evaluate_here(**changes: Any) -> EvaluateResult:
    async def score(job: ScoringJob) -> ModelRun:
        return parse_run(encode_run(score_job(job)))

    return await evaluate(score, holdout_request(**changes), "engine")


async def test_result_does_not_depend_on_seed_k_or_alpha() -> None:
    result = await evaluate_here()
    assert result == await evaluate_here(seed=Seed(b"\xff" * 32), k=1000, alpha_ppm=7)
    assert compute_scores(result).gain_lower_bound == compute_lower_bound(
        result.champion_rounds, result.challenger_rounds
    )
    report = conclude(decode_result(encode_result(result)), task_id=TaskId(bytes(32)), input_hash=bytes(32)).report
    assert json.loads(report)["bound"] == "jackknife"


async def test_out_of_range_challenger_counts_as_worse() -> None:
    result = await evaluate_here(evaluator=holdout_evaluator("mse"), challenger=square_parameters(noise=50))
    assert result.challenger_rounds == OUT_OF_RANGE
    assert judge(compute_scores(result), min_gain=Micro(1), worse_tolerance=Micro(1000)) is Outcome.WORSE


async def test_out_of_range_baseline_is_blamed_on_the_owner() -> None:
    result = await evaluate_here(evaluator=holdout_evaluator("mse"), champion=square_parameters(noise=50))
    assert (result.code, result.reason) == (Code.EVALUATOR_FAILED, Reason.OUT_OF_RANGE)


@pytest.mark.parametrize("metric", ORACLES)
def test_all_rows_of_the_hidden_test_set_are_scored(metric: str) -> None:
    job, rows = holdout_job(metric), load(TEST_SET)
    model = parse_architecture(SQUARE)
    outputs = Graph(model, parse_model(model, b"", job.parameters)).run({"x": rows["x"].astype(float)})["y"]
    targets = rows[json.loads(job.evaluator)["target"]].astype(float).reshape(-1, 1)
    run = score_job(job)
    assert (run.scores, run.is_jackknife) == (compute_pseudo_values(metric, outputs, targets), True)


def test_training_file_is_scored_on_a_prefix_as_long_as_the_test_set() -> None:
    first = save({name: values[:HIDDEN_ROWS] for name, values in load(TRAINING_FILE).items()})
    on_training, on_first = (score_job(replace(holdout_job(), data=data)) for data in (TRAINING_FILE, first))
    assert on_training.scores == on_first.scores != score_job(holdout_job()).scores


def test_token_stream_is_scored_in_bits_per_byte_on_both_exact_engines() -> None:
    job, length, rows = language_job(), 4, 500
    architecture = job.architecture.replace(b"[%d]" % LENGTH, b"[%d]" % length)
    document = json.loads(job.evaluator)
    del document["difference_range"]
    document |= {"format": "evaluator/2", "holdout": {"rows": rows, "codec": "raw"}, "bytes_per_token": 2.5}
    tokens = load(job.data)["text"][: rows * length + 1]
    job = replace(job, evaluator=json.dumps(document).encode(), rounds=32, data=save({"text": tokens}))

    model = parse_architecture(architecture)
    graph = Graph(model, parse_model(model, b"", job.parameters))
    logits = graph.run({"text": tokens[:-1].astype(np.int64).reshape(rows, length)})["logits"].reshape(
        rows * length, -1
    )
    nats = -special.log_softmax(logits, 1)[np.arange(rows * length), tokens[1:]].mean()

    small, large = (
        score_job(replace(job, architecture=architecture.replace(b'"exact"', engine))).scores
        for engine in (b'"exact"', b'"exact-large"')
    )
    assert small == large
    assert mean_score(small) == pytest.approx(-nats / np.log(2) / 2.5 * 1e6, abs=2)
