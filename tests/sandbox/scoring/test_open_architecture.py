"""Sandboxed evaluations of models with different graphs, and of champions that fail after promotion."""

from collections.abc import AsyncIterator
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import architecture, encode_tensors, evaluator, node, square_request
from tests.kit.scoring.open_models import build_parabola, build_stump, open_architecture, open_request
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.pool import ScorerPool
from zarathustra.sdk.evaluation.preflight import score_in_process
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

ONE = {"in_features": 1, "out_features": 1}
OVERFLOWING = architecture(  # slope · x + ReLU(1000 · (x − edge))⁵¹²
    [
        node("fit", "Linear", "x", **ONE, bias=False),
        node("edge", "Linear", "x", **ONE),
        node("p0", "ReLU", "edge"),
        *(node(f"p{n + 1}", "Mul", *[f"p{n}"] * 8) for n in range(3)),
        node("y", "Add", "fit", "p3"),
    ]
).replace(b'"exact"', b'"float32"')
CHOKING = b"""
SAMPLES = 256
LOSS_RANGE = 4

def evaluate(model, rng):
    x = rng.uniform(-2, 2, (SAMPLES, 1))
    y = model(x)
    assert y.max() < 2.5 or x[0, 0] < 1
    return abs(y - x * x / 2)[:, 0]
"""


@pytest.fixture
async def pool() -> AsyncIterator[ScorerPool]:
    async with ScorerPool(2) as running:
        yield running


async def run(pool: ScorerPool, request: EvaluateRequest) -> EvaluateResult:
    async with pool.score_together(build_jobs(request)) as score:
        return await evaluate(score, request, "")


def count_ties(result: EvaluateResult) -> int:
    assert result.gain is not None
    assert result.gain.lower_bound > 0
    return int(np.equal(result.champion_rounds, result.challenger_rounds).sum())


def build_line(slope: float, edge: float) -> bytes:
    tensors = {"fit.weight": [[slope]], "edge.weight": [[1000]], "edge.bias": [-1000 * edge]}
    return encode_tensors({name: np.array(values) for name, values in tensors.items()})


async def test_neural_network_against_a_tree_scores_the_same_as_in_process(pool: ScorerPool) -> None:
    request = open_request()
    result = await run(pool, request)
    assert count_ties(result) == 0
    assert result == await evaluate(score_in_process, request, "")

    too_large = await run(
        pool,
        replace(
            request,
            architecture=open_architecture(max_bytes=len(request.champion)),
            challenger=request.champion + bytes(8),
        ),
    )
    assert (too_large.code, too_large.reason) == (Code.INVALID, Reason.OVERSIZE)


@pytest.mark.parametrize("metric", ["mse", "auroc"])
async def test_rounds_in_which_a_fixed_champion_overflows_are_ties(pool: ScorerPool, metric: str) -> None:
    rare = build_line(-1, 0.998)
    inputs = {"x": {"generator": "uniform", "low": -1, "high": 1}}
    goal = {"target": "x", "loss_range": 4} if metric == "mse" else {"target": "(1 + x / abs(x)) / 2"}
    request = square_request(architecture=OVERFLOWING, champion=rare, challenger=build_line(1, 1), k=1, rounds=64)
    request = replace(request, evaluator=evaluator(inputs=inputs, metric=metric, **goal))
    assert 0 < count_ties(await run(pool, request)) < 20
    assert (await run(pool, replace(request, challenger=rare))).code is Code.INVALID
    assert (await run(pool, replace(request, challenger=rare, k=0))).code is Code.EVALUATOR_FAILED  # the baseline
    assert (await run(pool, replace(request, champion=build_line(1, 0)))).code is Code.EVALUATOR_FAILED  # every round


async def test_python_evaluator_failing_on_the_champion_never_fails_the_project(pool: ScorerPool) -> None:
    files = {"architecture": open_architecture(scale=1), "evaluator": CHOKING}
    request = square_request(**files, champion=build_stump(1), challenger=build_parabola(0.5), k=1)
    assert 0 < count_ties(await run(pool, request)) < 8
    with pytest.raises(Retry, match="both champion and challenger"):
        await run(pool, replace(request, challenger=request.champion))
