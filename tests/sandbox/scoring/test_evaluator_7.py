"""Tests of `evaluator/7` in the real sandbox: non-finite outputs, the budget, randomness and untested libraries."""

import asyncio
import random
import threading
from dataclasses import replace
from functools import partial

import numpy as np
import pytest
import pytest_asyncio

from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.formats.report import compute_scores
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.evaluation import build_jobs, evaluate
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.libraries import TESTED_VERSIONS, score_or_abstain
from zarathustra.scoring.owner_code.runner import build_round_job
from zarathustra.scoring.owner_code.trusted import TrustedCode
from zarathustra.scoring.pool import ScorerPool
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.durability import check_durability, profile_round
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

pytestmark = pytest.mark.asyncio(loop_scope="module")

DECLARED = PythonEvaluator(8, None, calls=40, is_extended=True, has_goal=True)
HANDLES = "HANDLES_NON_FINITE = True"
ROLLOUT = "y = x\nfor _ in range(20): y = model(y)\n"  # a weight of 1,000 overflows, and gets infinite inputs
CAPPED = ROLLOUT + "loss = np.minimum(abs(y - x), 3)"
# A model with a weight above 1 fails in about half of the rounds.
RARELY_NAN = "loss = (model(x) - x) ** 2 * (np.nan if model(x)[0] > x[0] > 1.5 else 1)"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer():
    async with Scorer() as scorer:
        yield scorer


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pool():
    async with ScorerPool(2) as pool:
        yield pool


@pytest.fixture
def judge(scorer, pool):
    """Evaluate as two operators, of which one splits the rounds among workers, and require that they agree."""

    async def judge(*arguments, **changes):
        request = goal_request(*arguments, **changes)
        async with pool.score_together(build_jobs(request)) as sliced:
            result = await evaluate(sliced, request, "")
        assert result == await evaluate(scorer.score, request, "")
        return result

    return judge


def build_job(*arguments):
    return build_jobs(goal_request(goal_evaluator(*arguments)))[1]


async def test_operators_compute_the_golden_scores(judge):
    scores = compute_scores(await judge(rounds=32))
    assert (scores.champion_score, scores.challenger_score, scores.gain_lower_bound) == (-4751492, -3366315, 1384957)
    assert scores.gain_lower_bound / 1e6 == pytest.approx(np.log(4), abs=0.002)  # a quarter of the loss


async def test_declared_divergence_gets_the_loss_that_the_owner_gives_it(judge):
    result = await judge(goal_evaluator(CAPPED, HANDLES), challenger=1000)
    assert set(result.challenger_rounds) == {round(-1e6 * np.arcsinh(300))}


@pytest.mark.parametrize(
    ("evaluator", "reason"),
    [
        (goal_evaluator(CAPPED), Reason.NOT_FINITE),
        (goal_evaluator(CAPPED, HANDLES).replace(b"EVALUATOR_7", b"EVALUATOR_3"), Reason.NOT_FINITE),
        (goal_evaluator(ROLLOUT + "loss = -y", HANDLES), Reason.BAD_SCORE),
    ],
    ids=["undeclared", "earlier format", "infinitely good result"],
)
async def test_unhandled_divergence_is_invalid(judge, evaluator, reason):
    result = await judge(evaluator, challenger=1000)
    assert (result.code, result.reason) == (Code.INVALID, reason)


async def test_non_finite_result_of_the_champion_is_a_tie(judge):
    result = await judge(goal_evaluator(RARELY_NAN, HANDLES), champion=2)
    assert set(np.sign(np.subtract(result.challenger_rounds, result.champion_rounds))) == {0, 1}


async def test_every_nan_has_the_same_bits(judge):
    body = "loss = model([np.nan, -np.nan, np.inf, -np.inf]).view('u8') != 0x7FF8 << 48"
    result = await judge(goal_evaluator(body, HANDLES), champion=0, challenger=0)
    assert set(result.challenger_rounds) == {0}


@pytest.mark.parametrize(("calls", "reason"), [(40, None), (41, Reason.TOO_EXPENSIVE)])
async def test_model_may_use_exactly_the_declared_calls(judge, calls, reason):
    body = "loss = [model([1.0]) for _ in range(int(model([1.0])[0]) - 1)]"
    assert (await judge(goal_evaluator(body), champion=2, challenger=calls)).reason is reason


@pytest.mark.parametrize(("rows", "reason"), [(330, None), (4000, Reason.TOO_EXPENSIVE)])
async def test_sample_budget_is_shared_by_all_rounds_however_they_are_sliced(judge, scorer, rows, reason):
    body = "loss = model(np.ones(int(model([1.0])[0]) if x[0] > 1.5 else 1))"
    evaluator = goal_evaluator(body)
    with pytest.raises(Invalid):  # alone, the first round exceeds its 320 samples
        await scorer.score_slice(build_jobs(goal_request(evaluator, challenger=rows))[1], range(1))
    assert (await judge(evaluator, champion=2, challenger=rows)).reason is reason


async def test_forged_call_gets_no_second_budget(scorer):
    with pytest.raises(Invalid) as caught:
        await scorer.score(build_job("loss = model.func(*model.args[:2], True, x)"))
    assert caught.value.reason is Reason.TOO_EXPENSIVE


async def test_random_follows_the_seed_in_the_sandbox_and_outside(scorer):
    body = "random.seed()\nloss = random.random() + early.gauss(0, 1) + random.Random().choice(range(9))"
    body += "\nassert random.Random().random() != random.Random().random() and random.Random(1).randrange(99) == 17"
    job, originals = build_job(body, "import random; early = random.Random()"), (random.seed, random.Random.seed)

    scores = (await scorer.score(job)).scores

    assert scores[:2] == (-3690522, -6637056)
    assert len({*scores, *(await scorer.score(replace(job, seed=bytes(32)))).scores}) == 32
    assert program.run(build_round_job(job, DECLARED, 0), np.exp).score == scores[0]
    assert (random.seed, random.Random.seed) == originals


@pytest.mark.parametrize(
    ("body", "models"),
    [("loss = np.removed(x)", {}), (RARELY_NAN, {"challenger": 2}), (RARELY_NAN, {"champion": 2})],
    ids=["suspension", "lost bond", "tie"],
)
async def test_untested_numpy_certifies_no_failure(scorer, monkeypatch, body, models):
    run = partial(evaluate, partial(score_or_abstain, scorer.score), goal_request(goal_evaluator(body), **models), "")
    monkeypatch.setitem(TESTED_VERSIONS, "scipy", ())  # the evaluator does not use it
    await run()
    monkeypatch.setitem(TESTED_VERSIONS, "numpy", ())
    with pytest.raises(Retry, match=f"numpy {np.__version__}") as caught:
        await run()
    assert caught.value.reason is Reason.UNTESTED_LIBRARY


async def test_untested_numpy_still_certifies_scores_and_malformed_weights(scorer, monkeypatch):
    monkeypatch.setitem(TESTED_VERSIONS, "numpy", ())
    score = partial(score_or_abstain, scorer.score)
    assert (await evaluate(score, goal_request(), "")).code is Code.VALID
    assert (await evaluate(score, replace(goal_request(), challenger=b"junk"), "")).code is Code.INVALID


@pytest.mark.parametrize(
    ("body", "settings", "line"),
    [
        ("loss = model(np.row_stack([x])[0])", "import warnings; warnings.simplefilter('ignore')", 8),
        ("loss = model(x)", "TABLE = np.row_stack([1])", 5),
    ],
)
async def test_check_names_the_line_of_a_deprecated_function(scorer, body, settings, line):
    job = build_job(body, settings)
    spec = ProjectSpec(architecture=job.architecture, evaluator=job.evaluator)
    (warning,) = await check_durability(scorer.score, job, [job.seed, bytes(32)], spec)
    assert f"evaluator.py, line {line}: `row_stack` alias is deprecated" in warning.message


async def test_profile_counts_calls_and_ignores_other_warnings(scorer):
    profile = await profile_round(scorer.score, build_job(CAPPED + "\nnp.log(-x)"))
    assert (profile.calls, profile.deprecation) == (20, "")
    assert 0 < profile.loop.cpu < profile.total.cpu


async def test_profile_without_a_sandbox_has_deprecations_but_no_times():
    profile = await profile_round(score_unsandboxed, build_job(CAPPED, "TABLE = np.row_stack([1])"))
    assert (profile.total, profile.deprecation[:6]) == ((0, 0), "line 5")


async def test_cancelled_round_without_a_sandbox_ends_at_its_next_model_call():
    loop, has_started, may_continue, calls = asyncio.get_running_loop(), asyncio.Event(), threading.Event(), []

    class PausingCode(TrustedCode):
        async def run_round(self, job, call_model, **options):
            async def call_and_pause(message):
                calls.append(message)
                loop.call_soon_threadsafe(has_started.set)
                may_continue.wait(60)
                return await call_model(message)

            return await super().run_round(job, call_and_pause, **options)

    scoring = asyncio.create_task(score_unsandboxed(build_job(CAPPED), PausingCode(has_solvers=False)))
    await has_started.wait()
    scoring.cancel()
    await asyncio.wait([scoring])
    may_continue.set()

    assert (await score_unsandboxed(build_job(CAPPED))).scores  # it waits for the cancelled round
    assert len(calls) == 1
