"""`score_test_set`, through the real sandboxed worker."""

from dataclasses import replace

import pytest
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, TRAINING_FILE, holdout_evaluator, holdout_request
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.scorer import ScorerPool
from zarathustra.sdk.owning.owner import Artefacts
from zarathustra.sdk.trying.holdout import score_test_set

ARTEFACTS = Artefacts(SQUARE, square_parameters(noise=0.5), holdout_evaluator(), b"{}", TRAINING_FILE)


async def test_score_test_set__challengers__get_the_scores_of_an_operator_with_several_workers() -> None:
    request = holdout_request(k=9)
    better, broken, copy = await score_test_set(ARTEFACTS, TEST_SET, [request.challenger, b"no", request.champion])
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)[:1]) as score:
        assert better == compute_scores(await evaluate(score, request, "engine"))
    assert better.gain_lower_bound > 0
    assert (broken.code, copy.code, copy.gain_lower_bound) == (Code.INVALID, Code.VALID, 0)


@pytest.mark.parametrize(
    ("changes", "test_set", "message"),
    [
        ({}, TRAINING_FILE, "not what the evaluator declares"),
        ({"evaluator": holdout_evaluator(holdout={"rows": HIDDEN_ROWS, "codec": "dag-pb"})}, TEST_SET, "must be raw"),
        ({"evaluator": holdout_evaluator("mse"), "parameters": square_parameters(noise=50)}, TEST_SET, "beyond ±1000"),
        (
            {"evaluator": holdout_evaluator("auroc")},
            save(load(TEST_SET) | {"large": 0 * load(TEST_SET)["large"]}),
            "auroc needs both classes",
        ),
    ],
    ids=["rows", "codec", "range", "one class"],
)
async def test_score_test_set__unusable_file_or_baseline__names_the_cause(
    changes: dict[str, bytes], test_set: bytes, message: str
) -> None:
    with pytest.raises(Invalid, match=message):
        await score_test_set(replace(ARTEFACTS, **changes), test_set)
