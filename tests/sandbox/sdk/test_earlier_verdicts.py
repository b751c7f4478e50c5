"""Tests that an audit repeats a Python evaluator's scores from before `rng.spawn` followed the task's seed."""

from dataclasses import replace

from tests.kit.scoring.artefacts import square_request
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.audits.verdicts import recompute_scores

SPAWNING = b"def evaluate(model, rng): return rng.random() - model(rng.spawn(1)[0].random((9, 1))).sum()"
RELEASED = Scores(Code.VALID, -6_803_441, -2_303_441, 4_499_304)  # computed by release 0.6.0


async def test_earlier_scores_are_confirmed_and_false_ones_are_not() -> None:
    request = square_request(evaluator=SPAWNING, rounds=16)
    false = replace(RELEASED, challenger_score=RELEASED.challenger_score + 1)
    async with Scorer() as scorer:
        earlier, current = [
            await recompute_scores(lambda one: evaluate(scorer.score, one, ""), request, theirs, tolerance=0)
            for theirs in (RELEASED, false)
        ]
    assert replace(earlier, other_bound=None) == RELEASED
    assert current.challenger_score not in (RELEASED.challenger_score, false.challenger_score)
