"""Tests for scoring open-architecture projects with unscaled targets and non-finite outputs."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import SEED, evaluator, node
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import PRICE, build_parabola, build_prices, build_stump, open_architecture
from tests.kit.scoring.open_models import open_request as request
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import mean_score
from zarathustra.formats.architecture import Input
from zarathustra.formats.model_file import encode_model, read_model
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.arrays import encode_arrays
from zarathustra.scoring.rounds import load_model
from zarathustra.sdk.evaluation.preflight import score_in_process

score = Dispatcher(worker.ENGINE).score


@pytest.mark.parametrize("metric", ["rmse", "mse", "mae", "r2"])
def test_raw_price_errors_are_scaled_and_nan_counts_as_zero(metric: str) -> None:
    rows = build_prices()
    target = rows["y"].astype(float) / PRICE
    errors = np.nan_to_num(rows["x"][:, 0].astype(float) ** 2) - target
    mse = np.square(errors).mean()
    expected = {"rmse": -(mse**0.5), "mse": -mse, "mae": -np.abs(errors).mean(), "r2": 1 - mse / target.var()}
    run = score(build_jobs(request(evaluator=holdout_evaluator(metric)))[1])
    assert mean_score(run.scores) / 1e6 == pytest.approx(expected[metric], abs=2e-6)


@pytest.mark.parametrize("metric", ["mse", "mae", "r2"])
def test_score_on_generated_data_does_not_depend_on_the_unit(metric: str) -> None:
    plain = ScoringJob(open_architecture(scale=1), evaluator(metric=metric), build_stump(1), 16, SEED)
    raw = replace(plain, architecture=open_architecture(), parameters=build_stump())
    assert score(replace(raw, evaluator=evaluator(metric=metric, target="x*x*4096*2048"))).scores == score(plain).scores


def test_non_finite_or_huge_outputs_are_zeroed_or_clipped() -> None:
    project, x = parse_any_architecture(open_architecture(scale=2)), np.array([[-1.0], [0], [1], [3e38]])
    log = encode_model([node("y", "Log", "x")], ["y"], {})
    assert build_graph(*read_model(project, log)).run({"x": x[:3]})["y"].tolist() == [[0], [-2e6], [0]]
    assert build_graph(*read_model(project, build_parabola())).run({"x": x[2:]})["y"].tolist() == [[2e6], [2e6]]


async def test_out_of_range_champion_fails_the_project_only_before_the_first_win() -> None:
    wild = request(champion=build_parabola(1e6 * PRICE))
    assert (await evaluate(score_in_process, wild, "")).code is Code.EVALUATOR_FAILED
    with pytest.raises(Retry, match="the champion has no score"):
        await evaluate(score_in_process, replace(wild, k=1), "")


def test_integer_outside_the_project_range_is_rejected_for_any_graph() -> None:
    project = parse_any_architecture(open_architecture(Input("word", (1,), True, num_values=5)))
    graph, tensors = read_model(project, build_parabola())
    model = ModelCallHandler(graph, load_model(graph, tensors, SEED), samples=2)
    model.answer(encode_arrays(b"\0\0", [np.ones((1, 1)), np.full((1, 1), 4)]))
    with pytest.raises(Invalid, match="outside the project's range"):
        model.answer(encode_arrays(b"\0\0", [np.ones((1, 1)), np.full((1, 1), 5)]))
