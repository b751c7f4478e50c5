"""A round in which the champion exceeds its calls or samples is a tie."""

import asyncio

import pytest

from tests.kit.scoring import lone_operator
from tests.kit.scoring.goal_projects import build_overrun
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.pool import ScorerPool
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

ENDLESS = "[model(x) for _ in range(99)]"


OVERRUNS = {"calls": ENDLESS, "samples": "model(np.ones(20_000))"}


@pytest.mark.parametrize("excess", OVERRUNS.values(), ids=OVERRUNS)
async def test_better_model_wins_and_only_the_overrun_rounds_are_tied(excess):
    request = build_overrun(excess, rounds=32)
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)) as sliced:
        result = await evaluate(sliced, request, "")

    assert result == await evaluate(score_unsandboxed, request, "")
    assert result == await evaluate(score_unsandboxed, build_overrun("1 / 0", rounds=32), "")
    assert set(result.champion_rounds) & set(result.challenger_rounds)
    assert compute_scores(result).gain_lower_bound > 0


async def test_each_round_after_an_overrun_has_only_its_own_samples():
    async def count_ties(usual_samples):
        request = build_overrun(f"model(np.ones(20_000 if x[0] > 1.85 else {usual_samples} * (x[1] > 1.5)))", "True")
        result = await evaluate(score_unsandboxed, request, "")
        return len(set(result.champion_rounds) & set(result.challenger_rounds))

    assert await count_ties(1) == await count_ties(312) < await count_ties(313)  # the first call takes 8 of 320


@pytest.mark.slow
def test_overrun_is_a_tie_only_if_the_champion_alone_causes_it():
    tied = [build_overrun(excess) for excess in OVERRUNS.values()]
    others = [
        build_overrun("model(np.ones(400))"),  # beyond one round's samples, but within those of all rounds
        build_overrun("1 / 0"),
        build_overrun(ENDLESS, champion=0.5, challenger=2),
        build_overrun(ENDLESS, challenger=2, k=0),
    ]
    undecided = [build_overrun(ENDLESS, challenger=3), build_overrun(f"{ENDLESS} if x[0] < 1.5 else 1 / 0", "True")]

    proposals = asyncio.run(lone_operator.propose(tied + others + undecided))

    codes = [proposal and proposal.scores.code for proposal in proposals]
    assert codes == [*[Code.VALID] * 4, Code.INVALID, Code.EVALUATOR_FAILED, None, None]
