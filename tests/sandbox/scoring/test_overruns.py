"""A round in which the champion exceeds its calls or samples is a tie, but only where 0.8.0 gave no verdict."""

import asyncio
import pickle
import subprocess
import sys

import pytest

from tests.kit.released_code import LAST_UNCAPPED, extract_release
from tests.kit.scoring import lone_operator
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.core.decision import Answer
from zarathustra.core.outcomes import Code
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.pool import ScorerPool
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

ENDLESS = "[model(x) for _ in range(99)]"


def build_request(excess, when="x[0] > 1.85", **changes):
    """Return a task in which a model with a weight above 1, by default the champion, causes `excess` in some rounds."""
    body = f"y = model(x)\nif y[0] > x[0] and {when}: {excess}\nloss = (y - x) ** 2"
    return goal_request(goal_evaluator(body), **{"champion": 2} | changes)


OVERRUNS = {"calls": ENDLESS, "samples": "model(np.ones(20_000))"}


@pytest.mark.parametrize("excess", OVERRUNS.values(), ids=OVERRUNS)
async def test_better_model_wins_and_only_the_overrun_rounds_are_tied(excess):
    request = build_request(excess, rounds=32)
    async with ScorerPool(2) as pool, pool.score_together(build_jobs(request)) as sliced:
        result = await evaluate(sliced, request, "")

    assert result == await evaluate(score_unsandboxed, request, "")
    assert result == await evaluate(score_unsandboxed, build_request("1 / 0", rounds=32), "")
    assert set(result.champion_rounds) & set(result.challenger_rounds)
    assert compute_scores(result).gain_lower_bound > 0


async def test_each_round_after_an_overrun_has_only_its_own_samples():
    async def count_ties(usual_samples):
        request = build_request(f"model(np.ones(20_000 if x[0] > 1.85 else {usual_samples} * (x[1] > 1.5)))", "True")
        result = await evaluate(score_unsandboxed, request, "")
        return len(set(result.champion_rounds) & set(result.challenger_rounds))

    assert await count_ties(1) == await count_ties(312) < await count_ties(313)  # the first call takes 8 of 320


@pytest.mark.slow
def test_release_0_8_0_abstains_on_the_new_verdicts_and_agrees_on_the_others(tmp_path):
    changed = [build_request(excess) for excess in OVERRUNS.values()]
    unchanged = [
        build_request("model(np.ones(400))"),  # beyond one round's samples, but within those of all rounds
        build_request("1 / 0"),
        build_request(ENDLESS, champion=0.5, challenger=2),
        build_request(ENDLESS, challenger=2, k=0),
    ]
    undecided = [build_request(ENDLESS, challenger=3), build_request(f"{ENDLESS} if x[0] < 1.5 else 1 / 0", "True")]
    requests = changed + unchanged + undecided
    new = asyncio.run(lone_operator.propose(requests))
    environment = {"PYTHONPATH": str(extract_release(LAST_UNCAPPED, tmp_path))}
    command = [sys.executable, "-P", lone_operator.__file__]

    output = subprocess.check_output(command, input=pickle.dumps((requests, new)), env=environment)  # noqa: S603

    old, old_votes = pickle.loads(output)  # noqa: S301
    codes = [proposal and proposal.scores.code for proposal in new]
    assert codes == [*[Code.VALID] * 4, Code.INVALID, Code.EVALUATOR_FAILED, None, None]
    assert old == [None, None, *new[2:]]
    assert old_votes == 2 * [Answer.ABSTAIN] + 4 * [Answer.APPROVE] + 2 * [Answer.ABSTAIN]
