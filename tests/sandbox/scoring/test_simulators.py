"""Tests for Python evaluators that call the model many times, whose calls a thread forwards."""

import os
import signal
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from tests.kit.scoring.artefacts import SEED, SQUARE, square_parameters
from zarathustra.core.errors import Invalid, Retry
from zarathustra.scoring import scorer as scorer_module
from zarathustra.scoring.jobs import ScoringJob, encode_call, parse_run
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


async def test_worker_that_is_killed_in_a_round_gives_no_verdict(
    scorer: Scorer, monkeypatch: pytest.MonkeyPatch
) -> None:
    def kill_worker(message: bytes) -> tuple[bytes, bytes]:
        os.kill(scorer.worker_pid, signal.SIGKILL)
        return encode_call(message)

    monkeypatch.setattr(scorer_module, "encode_call", kill_worker)
    with pytest.raises(Retry, match="killed twice"):
        await simulate(scorer)
