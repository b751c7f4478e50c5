"""Tests for how `Scorer` supervises its worker, using a real sandboxed process that fakes the computation."""

import asyncio
import os
from collections.abc import AsyncIterator
from dataclasses import replace

import psutil
import pytest
import pytest_asyncio

from tests.kit.scoring import fake_worker
from tests.kit.scoring.artefacts import SEED, SQUARE, evaluator, square_parameters
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer

pytestmark = pytest.mark.asyncio(loop_scope="module")


ENDING = (fake_worker.CRASH, fake_worker.EXIT, fake_worker.LEAVE, fake_worker.HANG)


def build_job(action: bytes) -> ScoringJob:
    return ScoringJob(b"", b"", action, 16, Seed(bytes(32)))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer() -> AsyncIterator[Scorer]:
    async with Scorer(score_seconds=5.0, program=fake_worker.PROGRAM) as running:
        yield running


async def test_repeated_start_reuses_the_worker_until_it_exits(scorer: Scorer) -> None:
    assert await scorer.start() == "fake"
    pid, starts = scorer.worker_pid, scorer.starts
    assert await scorer.start() == "fake"
    assert (scorer.worker_pid, scorer.starts) == (pid, starts)
    assert pid is not None
    os.kill(pid, 9)

    async def has_another() -> bool:
        await scorer.start()
        return scorer.worker_pid != pid

    await until(has_another)
    assert scorer.starts == starts + 1


@pytest.mark.parametrize(
    ("action", "error", "reason", "starts"),
    [
        (fake_worker.REFUSE, Invalid, Reason.NOT_FINITE, 0),
        (fake_worker.LACK_MEMORY, Retry, Reason.MEMORY, 0),
        (fake_worker.LACK_GPU, Retry, Reason.NO_GPU, 0),
        (fake_worker.CRASH, Retry, Reason.CRASH, 1),  # retried once, and the second worker crashes too
        (fake_worker.EXIT, Retry, Reason.CRASH, 1),
        (fake_worker.LEAVE, Retry, Reason.CRASH, 1),
        (fake_worker.HANG, Retry, Reason.TIMEOUT, 0),
    ],
    ids=["refuse", "memory", "gpu", "crash", "exit", "closed socket", "hang"],
)
async def test_worker_failure_reports_its_reason_and_the_next_job_runs(
    scorer: Scorer, action: bytes, error: type[Exception], reason: Reason, starts: int
) -> None:
    await scorer.start()
    before = scorer.starts
    with pytest.raises(error) as caught:
        await scorer.score(build_job(action))
    assert getattr(caught.value, "reason", None) is reason
    assert scorer.starts == before + starts
    assert (scorer.worker_pid is None) is (action in ENDING)
    assert (await scorer.score(build_job(fake_worker.SCORE))).scores == (7,) * 16


async def test_worker_killed_twice_is_reported_as_out_of_memory(scorer: Scorer) -> None:
    await scorer.start()
    scoring = asyncio.create_task(scorer.score(build_job(fake_worker.HANG)))
    killed: list[int | None] = [None]
    for _ in range(2):
        await until(lambda: scorer.worker_pid not in killed)
        assert scorer.worker_pid is not None
        os.kill(scorer.worker_pid, 9)
        killed.append(scorer.worker_pid)
    with pytest.raises(Retry) as caught:
        await scoring
    assert caught.value.reason is Reason.MEMORY


async def test_failed_worker_start_reports_the_cause_and_leaves_no_process() -> None:
    before = psutil.Process().children()
    async with Scorer(program=fake_worker.REFUSING_PROGRAM) as refusing:
        with pytest.raises(Retry, match="no jail"):
            await refusing.start()
        assert psutil.Process().children() == before


async def test_python_evaluator_runs_separately_and_calls_the_worker() -> None:
    before = psutil.Process().children()
    async with Scorer(program=fake_worker.PROGRAM) as patient:
        assert (await patient.score(build_python_job(0.5))).scores == (500_000,) * 16
        with pytest.raises(Retry) as caught:
            await patient.score(build_python_job(-1.0))
        assert (caught.value.reason, patient.starts) == (Reason.CRASH, 2)
        assert (await patient.score(build_python_job(0.5))).scores == (500_000,) * 16
    assert psutil.Process().children() == before


def build_python_job(asked: float) -> ScoringJob:
    source = f"def evaluate(model, rng): return model([{asked}]).item()".encode()
    return replace(build_job(fake_worker.ASK), evaluator=source)


async def test_architecture_of_another_engine_is_scored_by_the_torch_worker() -> None:
    async with Scorer(program=fake_worker.PROGRAM, pinned_program=fake_worker.PINNED_PROGRAM) as scorer:
        assert [await scorer.start(architecture) for architecture in (b"", fake_worker.PINNED)] == ["fake", "pinned"]
        run = await scorer.score(replace(build_job(fake_worker.SCORE), architecture=fake_worker.PINNED))
        assert (run.scores, scorer.starts) == ((7,) * 16, 2)


async def test_large_model_is_scored_only_if_the_operator_accepts_large_models() -> None:
    job = ScoringJob(SQUARE.replace(b'"exact"', b'"exact-large"'), evaluator(), square_parameters(), 16, SEED)
    async with Scorer(takes_large=False) as small, Scorer() as large:
        with pytest.raises(Retry) as caught:
            await small.score(job)
        assert caught.value.reason is Reason.TOO_LARGE
        assert len((await large.score(job)).scores) == 16
