"""Tests that `score_test_set` computes the same integers as an operator's sandboxed workers."""

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE, holdout_evaluator, holdout_request
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.pool import ScorerPool
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.definition import Artefacts

ARTEFACTS = Artefacts(SQUARE, square_parameters(noise=0.5), holdout_evaluator(), b"{}", TRAINING_FILE)


async def test_sdk_test_set_scores_match_an_operator_with_several_workers() -> None:
    request = holdout_request(k=9)
    better, broken, copy = await score_test_set(ARTEFACTS, TEST_SET, [request.challenger, b"no", request.champion])
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)) as score:
        assert better == compute_scores(await evaluate(score, request, "engine"))
    assert better.gain_lower_bound > 0
    assert (broken.code, copy.code, copy.gain_lower_bound) == (Code.INVALID, Code.VALID, 0)
