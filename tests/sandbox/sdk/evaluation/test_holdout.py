"""Tests that `score_test_set` computes the same integers as an operator's sandboxed workers."""

from dataclasses import replace

import pytest

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE, holdout_evaluator, holdout_request, luck_rule_request
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.pool import ScorerPool
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.wire.evaluator import decode_request, encode_request_pieces

ARTEFACTS = Artefacts(SQUARE, square_parameters(noise=0.5), holdout_evaluator(), b"{}", TRAINING_FILE)


async def test_sdk_test_set_scores_match_an_operator_with_several_workers() -> None:
    request = holdout_request(k=9)
    better, broken, copy = await score_test_set(ARTEFACTS, TEST_SET, [request.challenger, b"no", request.champion])
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)) as score:
        assert better == compute_scores(await evaluate(score, request, "engine"))
    assert better.gain_lower_bound > 0
    assert (broken.code, copy.code, copy.gain_lower_bound) == (Code.INVALID, Code.VALID, 0)


@pytest.mark.parametrize("is_sliced", [False, True])
async def test_step_test_follows_the_registered_entries_for_operators_and_entrants_alike(is_sliced: bool) -> None:
    gains = []
    async with ScorerPool(2 if is_sliced else 1) as pool, Scorer() as whole:
        for entries in (20, 10_000, 0):
            request = decode_request(b"".join(encode_request_pieces(luck_rule_request(entries=entries))))
            files = replace(ARTEFACTS, evaluator=request.evaluator, parameters=request.champion)
            (local,) = await score_test_set(files, request.data, [request.challenger], entries=entries)
            async with pool.score_together(build_jobs(request) if is_sliced else ()) as sliced:
                result = await evaluate(sliced if is_sliced else whole.score, request, "engine")
            assert local == compute_scores(result)
            gains.append(local.gain_lower_bound)
    assert gains == [local.challenger_score - local.champion_score, 0, 0]
    assert gains[0] > 0
