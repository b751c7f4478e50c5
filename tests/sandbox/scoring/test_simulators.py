"""Tests for Python evaluators that call the model many times, over each round's own pipes to the worker."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator

import psutil
import pytest
import pytest_asyncio

from tests.kit.scoring.artefacts import SEED, SQUARE, square_parameters
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid, Retry
from zarathustra.sandbox.process import Child, SandboxedProcess
from zarathustra.scoring.jobs import ScoringJob, parse_run
from zarathustra.scoring.scorer import Scorer

pytestmark = pytest.mark.asyncio(loop_scope="module")

SIMULATOR = """import numpy as np
SAMPLES = 256
CALLS = {steps}
def evaluate(model, rng):
    x = rng.uniform(-1, 1, (SAMPLES, 1))
    for _ in range(CALLS):
        x = 1 - 1.8 * model(x).clip(0, 1)
    return {result}
"""
# The descriptor on which a round sends its calls. The owner's code can find it, and write anything to it.
CALL_PIPE = "model.args[0].args[0].args[0]"


def write_calls(message: str) -> str:
    return f"__import__('os').write({CALL_PIPE}, {message})"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scorer() -> AsyncIterator[Scorer]:
    async with Scorer() as running:
        yield running


async def simulate(scorer: Scorer, steps: int = 20, result: str = "x.sum()") -> int:
    source = SIMULATOR.format(steps=steps, result=result).encode()
    job = ScoringJob(SQUARE.replace(b"exact", b"float32"), source, square_parameters(), 32, SEED)
    return parse_run((await scorer.score_slice(job, range(1))).body).scores[0]


async def test_long_chaotic_simulation_keeps_its_score(scorer: Scorer) -> None:
    assert await simulate(scorer, 2000) == 74_289_895  # computed by release 0.6.0


@pytest.mark.parametrize(
    ("result", "error", "reason"),
    [
        ("model(x)", Invalid, "too_expensive"),
        ("model(x.T)", Invalid, "bad_shape"),
        ("1 / 0", Invalid, "evaluator_error"),
        (write_calls("bytes([255] * 4)"), Invalid, "crash"),  # the length of a call of 4 GiB
        (write_calls("bytes([1, 0, 0, 0, 3])"), Invalid, "crash"),  # a result in place of a call
        (write_calls("bytes([2, 0, 0, 0, 1, 0])"), Invalid, "bad_shape"),  # an empty call whose answer is never read
        ("__import__('os')._exit(0)", Invalid, "crash"),
        ("__import__('ctypes').string_at(0)", Retry, "crash"),
    ],
)
async def test_failure_has_its_reason_and_spares_the_worker(
    scorer: Scorer, result: str, error: type, reason: str
) -> None:
    before = await simulate(scorer), scorer.worker_pid
    with pytest.raises(error, match=f"^{reason}:"):
        await simulate(scorer, result=result)
    assert (await simulate(scorer), scorer.worker_pid) == before


async def test_bytes_left_in_a_pipe_do_not_reach_the_next_round(scorer: Scorer) -> None:
    expected = await simulate(scorer)
    unfinished_call = write_calls("bytes([99, 0, 0, 0, 1])")
    assert await simulate(scorer, result=f"x.sum() + 0 * {unfinished_call}") == expected
    assert await simulate(scorer) == expected


async def test_worker_keeps_no_pipe_after_a_round(scorer: Scorer) -> None:
    await simulate(scorer)
    this = psutil.Process()
    before = this.num_fds()
    for _ in range(3):
        await simulate(scorer)
    await until(lambda: this.num_fds() <= before)
    if os.geteuid() == 0:  # a sandboxed process hides its descriptors from other users
        assert psutil.Process(scorer.worker_pid).num_fds() == 4  # the standard streams and its socket


async def test_interrupted_round_spares_the_worker(scorer: Scorer, monkeypatch: pytest.MonkeyPatch) -> None:
    before, ask_to_serve = (await simulate(scorer), scorer.worker_pid), SandboxedProcess.ask_to_serve

    async def interrupt(worker: SandboxedProcess, child: Child, request: bytes, *, max_bytes: int) -> bytes:
        asyncio.get_running_loop().call_soon(running.cancel)
        return await ask_to_serve(worker, child, request, max_bytes=max_bytes)

    with monkeypatch.context() as patch:
        patch.setattr(SandboxedProcess, "ask_to_serve", interrupt)
        patch.setattr("zarathustra.scoring.scorer.HANG_UP_SECONDS", 60)
        running = asyncio.create_task(simulate(scorer, result="__import__('time').sleep(99)"))
        with pytest.raises(asyncio.CancelledError):
            await running
    assert (await simulate(scorer), scorer.worker_pid) == before


async def test_worker_that_is_killed_in_a_round_gives_no_verdict(
    scorer: Scorer, monkeypatch: pytest.MonkeyPatch
) -> None:
    ask_to_serve = SandboxedProcess.ask_to_serve

    async def kill_worker(worker: SandboxedProcess, child: Child, request: bytes, *, max_bytes: int) -> bytes:
        asyncio.get_running_loop().call_soon(os.kill, worker.pid, signal.SIGKILL)
        return await ask_to_serve(worker, child, request, max_bytes=max_bytes)

    monkeypatch.setattr(SandboxedProcess, "ask_to_serve", kill_worker)
    with pytest.raises(Retry, match="killed twice"):
        await simulate(scorer, result="model.args[0].args[1]()")  # waits for an answer that never comes
