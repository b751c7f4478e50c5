"""Tests for a pool of real workers: slicing does not change results, jobs take turns, and cancellation works."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial

import psutil
import pytest
import pytest_asyncio
from safetensors.numpy import save

from tests.kit.scoring import fake_worker
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, SQUARE, architecture, evaluator, node, square_job
from tests.kit.scoring.holdout import holdout_job
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid, Retry
from zarathustra.scoring.jobs import ScoringJob, encode_run
from zarathustra.scoring.pool import ScorerPool
from zarathustra.scoring.scorer import ScoredSlice, Scorer

pytestmark = pytest.mark.asyncio(loop_scope="module")

JOB = square_job(noise=0.5)
BITS = {"x": {"generator": "integers", "low": 0, "high": 1}}
WIDE, NONE = architecture([node("y", "Concat", "x", "x")]), save({})
FAKE = partial(Scorer, program=fake_worker.PROGRAM, pinned_program=fake_worker.PINNED_PROGRAM)


def build_python_job(samples: str) -> ScoringJob:
    """Return a job whose evaluator declares 256 samples per round, but calls the model on `samples` extra ones."""
    asking = f"def evaluate(model, rng):\n    model(np.ones(({samples}, 1)))\n    x = rng.uniform(-2, 2, (1, 1))\n"
    source = PYTHON_EVALUATOR.split(b"def ")[0] + f"{asking}    return np.full(256, model(x).item() ** 2)\n".encode()
    return replace(JOB, evaluator=source)


JOBS = {
    "r2": JOB,
    "float32": replace(JOB, architecture=SQUARE.replace(b'"exact"', b'"float32"')),
    "no losses": replace(JOB, evaluator=evaluator(metric="f1", inputs=BITS)),
    **{f"hidden {metric}": holdout_job(metric) for metric in ("rmse", "r2", "auroc")},
    "python": replace(JOB, evaluator=PYTHON_EVALUATOR),
    "python, some rounds over their share": build_python_job("300 if rng.random() < 0.4 else 1"),
    "python, over the budget": build_python_job("300"),
    "junk": replace(JOB, parameters=b"junk"),
}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pool() -> AsyncIterator[ScorerPool]:
    async with ScorerPool(2) as running:
        yield running


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer() -> AsyncIterator[Scorer]:
    async with Scorer() as running:
        yield running


async def score(pool: ScorerPool, job: ScoringJob) -> bytes | str:
    """Return the encoded run, or the failure."""
    async with pool.score_together([job]) as scoring:
        try:
            return encode_run(await scoring(job))
        except Invalid as error:
            return str(error)


@pytest.mark.parametrize("name", JOBS)
async def test_sliced_scoring_equals_unsliced_scoring(pool: ScorerPool, scorer: Scorer, name: str) -> None:
    try:
        whole: bytes | str = encode_run(await scorer.score(JOBS[name]))
    except Invalid as error:
        whole = str(error)
    assert isinstance(whole, str) == (name in ("junk", "python, over the budget"))
    assert await score(pool, JOBS[name]) == whole


async def test_sliced_scoring_fails_with_the_same_reason_as_unsliced_scoring(pool: ScorerPool, scorer: Scorer) -> None:
    """Round 0 fails on the target's width, but an unsliced run first hits the infinite target of a later round."""
    inputs = {"x": {"generator": "integers", "low": 0, "high": 2000}}
    job = replace(
        JOB, evaluator=evaluator(inputs=inputs, target="1/x", metric="mse"), architecture=WIDE, parameters=NONE
    )
    with pytest.raises(Invalid, match=r"^bad_shape:"):
        await scorer.score_slice(job, range(1))
    assert str(await score(pool, job)).startswith("bad_score:")


async def test_model_stays_loaded_between_slices_of_the_same_job(scorer: Scorer) -> None:
    job = replace(JOB)
    first, second = [await scorer.score_slice(job, range(number, number + 1)) for number in (0, 1)]
    assert first.load_seconds > second.load_seconds == 0
    with pytest.raises(Retry, match=r"^timeout:"):  # all slices share one time limit
        await scorer.score_slice(job, range(2, 3), spent=900)
    await scorer.score(holdout_job())
    assert (await scorer.score_slice(job, range(1))).body == first.body


async def test_local_workers_score_a_slice_lost_by_a_remote_worker(pool: ScorerPool, scorer: Scorer) -> None:
    async def lose(_job: int, _rounds: range) -> ScoredSlice:
        await until(lambda: pool.idle == 2)
        raise ConnectionError

    async with pool.score_together([JOB]) as scoring:
        with pytest.raises(ConnectionError):
            await scoring.use_remote_worker(lose)
        assert (await scoring(JOB)).scores == (await scorer.score(JOB)).scores


async def test_short_job_queued_behind_a_long_python_evaluator_finishes_first() -> None:
    slow = replace(JOB, evaluator=PYTHON_EVALUATOR.replace(b"    x =", b"    sum(range(10**7))\n    x ="), rounds=128)
    async with ScorerPool(1) as single, single.score_together([slow]):
        await until(lambda: single.queued_rounds < 127)
        assert isinstance(await score(single, JOB), bytes)
        assert single.queued_rounds > 64


async def test_abandoning_a_job_kills_its_hung_worker_without_counting_a_restart() -> None:
    hanging = replace(JOB, parameters=fake_worker.HANG)
    pinned = replace(JOB, architecture=fake_worker.PINNED, parameters=fake_worker.SCORE)
    before = set(psutil.Process().children())
    async with ScorerPool(1, FAKE) as fakes:
        await fakes.start_idle()
        (worker,) = set(psutil.Process().children()) - before
        async with fakes.score_together([hanging]):
            await asyncio.sleep(0)
        async with fakes.score_together([pinned]) as scoring:  # torch engines do not slice jobs
            assert ((await scoring(pinned)).scores, scoring.engine) == ((7,) * 16, "pinned")
        assert (worker.is_running(), fakes.starts) == (False, 2)
    assert set(psutil.Process().children()) == before
