"""Tests for a Python evaluator in its sandboxed process: results, failures and isolation from other rounds."""

import os
import signal
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import psutil
import pytest
import pytest_asyncio

from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, SEED
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.python_evaluator import parse_python_evaluator
from zarathustra.scoring.jobs import ScoringJob, encode_error_response
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import Deal, Kind, RoundJob
from zarathustra.scoring.owner_code.runner import SOLVER_MODULE, OwnerCode

# All tests share one zygote, which must survive every evaluator except those that time out.
pytestmark = pytest.mark.asyncio(loop_scope="module")

HONEST = RoundJob(bytes(16), 256, 4.0, PYTHON_EVALUATOR)

ANSWER_AND_STAY = """
 for number in range(3, 99):
  try: os.write(number, b'\\1\\0\\0\\0\\xff')
  except OSError: pass
 time.sleep(99)"""


def write(body: str, *, imports: str = "math, numpy as np") -> RoundJob:
    source = f"import {imports}\ndef evaluate(model, rng):\n {body}\n"
    return RoundJob(bytes(16), 256, None, source.encode())


async def square(call: bytes) -> bytes:
    """Fake model that computes x² + 0.1, plus a small offset in the noise run."""
    (x,) = parse_arrays(call, 2)
    return encode_arrays(bytes([Kind.OUTPUT]), [x * x + 0.1 + 1e-4 * call[1]])


async def refuse(_: bytes) -> bytes:
    return encode_error_response(Reason.NOT_FINITE)


async def refuse_noise(call: bytes) -> bytes:
    return await refuse(call) if call[1] else await square(call)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def owner_code() -> AsyncIterator[OwnerCode]:
    async with OwnerCode() as running:
        yield running


async def test_valid_evaluator_returns_losses_and_the_score_under_noise(owner_code: OwnerCode) -> None:
    official, noisy = await owner_code.run_round(HONEST, square)
    assert official.losses is not None
    assert set(official.losses.tolist()) == {10_000_000}
    assert (official.score, noisy) == (-10_000, -10_020)


@pytest.mark.parametrize(
    ("job", "reason", "detail"),
    [
        (write("return 1 / 0"), Reason.EVALUATOR_ERROR, "line 3: ZeroDivisionError: division by zero"),
        (write("raise ValueError('\\x1b[31m\\n' + 'é' * 999)"), Reason.EVALUATOR_ERROR, "line 3: ValueError: ?[31m??"),
        (write("return 1 +"), Reason.EVALUATOR_ERROR, "line 0: SyntaxError: "),
        (write("return 'good'"), Reason.BAD_SCORE, "line 0: evaluate must return finite numbers"),
        (write("return bytearray(300 << 20)"), Reason.MEMORY, "line 3: MemoryError: "),
        (write("return model(1j)"), Reason.EVALUATOR_ERROR, "line 3: TypeError: the model takes numbers"),
        (write("while True: model([1.0])"), Reason.TOO_EXPENSIVE, "line 3: ModelRefusedError: over the work limit"),
        (write("return os.getrandom(1)[0]", imports="os"), Reason.EVALUATOR_ERROR, "line 3: PermissionError: "),
        (write("os._exit(0)", imports="os"), Reason.CRASH, ""),
        (write("[os.write(n, b'\\xff' * 99) for n in range(3, 9)]", imports="os"), Reason.CRASH, ""),
        (write(ANSWER_AND_STAY, imports="os, time"), Reason.CRASH, ""),
    ],
)
async def test_failing_evaluator_reports_its_reason_and_the_next_round_runs(
    owner_code: OwnerCode, job: RoundJob, reason: Reason, detail: str
) -> None:
    zygote = await owner_code.start()
    with pytest.raises(Invalid) as caught:
        await owner_code.run_round(job, square)
    stated = str(caught.value.details.get("detail", ""))
    assert (caught.value.reason, stated[: len(detail)]) == (reason, detail)
    assert stated.isascii()
    assert stated.isprintable()
    assert len(stated) <= 200
    assert (await owner_code.run_round(HONEST, square))[0].score == -10_000
    assert await owner_code.start() is zygote


@pytest.mark.parametrize(
    ("body", "model", "reason"),
    [
        ("return model([1.0])", refuse, Reason.NOT_FINITE),
        ("try: return model([1.0])\n except BaseException: return 1.0", refuse, Reason.NOT_FINITE),
        ("return model([1.0])[0]", refuse_noise, Reason.UNSTABLE),
    ],
    ids=["refused", "refusal_is_hidden", "refused_under_noise"],
)
async def test_evaluator_cannot_turn_a_model_failure_into_a_score(
    owner_code: OwnerCode, body: str, model: object, reason: Reason
) -> None:
    """The evaluator cannot turn a model failure into a score."""
    with pytest.raises(Invalid) as caught:
        await owner_code.run_round(write(body), model)  # type: ignore[arg-type]
    assert caught.value.reason is reason


async def test_not_even_the_first_round_compiles_its_evaluator(owner_code: OwnerCode) -> None:
    job = write("return b.compile_source.cache_info().misses", imports="zarathustra.scoring.owner_code.bytecode as b")
    for _ in range(2):
        official, _ = await owner_code.run_round(job, square)
        assert official.score == 1_000_000  # only the zygote's warm-up has used the compiler


async def test_round_results_are_combined_unless_noise_changes_the_scores(owner_code: OwnerCode) -> None:
    async def stay(call: bytes) -> bytes:
        return await square(call[:1] + b"\0" + call[2:])

    job, declared = ScoringJob(b"", PYTHON_EVALUATOR, b"", 16, SEED), parse_python_evaluator(PYTHON_EVALUATOR)
    run = await owner_code.score(job, declared, stay)
    assert run.losses is not None
    assert (run.scores, run.losses.size) == ((-10_000,) * 16, 16 * declared.samples)
    with pytest.raises(Invalid) as caught:
        await owner_code.score(job, declared, square)
    assert caught.value.reason is Reason.UNSTABLE


async def test_start_replaces_a_dead_zygote(owner_code: OwnerCode) -> None:
    first = await owner_code.start()
    await first.kill()
    assert (await owner_code.run_round(HONEST, square))[0].score == -10_000
    assert (await owner_code.start()).pid != first.pid


async def test_zygote_exit_during_a_round_gives_no_verdict(owner_code: OwnerCode) -> None:
    zygote = await owner_code.start()

    async def end_zygote(call: bytes) -> bytes:
        os.kill(zygote.pid, signal.SIGKILL)
        await until(lambda: not psutil.pid_exists(zygote.pid))  # or the child might finish first
        return await square(call)

    with pytest.raises(Retry) as caught:
        await owner_code.run_round(HONEST, end_zygote)
    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE


async def test_state_does_not_carry_over_between_rounds(owner_code: OwnerCode) -> None:
    job = write("math.rounds = getattr(math, 'rounds', 0) + 1; return math.rounds")
    official = [(await owner_code.run_round(job, square))[0].score for _ in range(2)]
    assert official == [1_000_000] * 2


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("while True: pass", Reason.TIMEOUT),
        ("time.sleep(99)", Reason.TIMEOUT),
        ("ctypes.string_at(0)", Reason.CRASH),
    ],
)
async def test_timeout_or_crash_gives_no_verdict_and_ends_the_child(body: str, reason: Reason) -> None:
    async with OwnerCode(round_seconds=5.0) as impatient:
        await impatient.run_round(HONEST, square)  # pre-forks the next child, so the right exit status is read
        with pytest.raises(Retry) as caught:
            await impatient.run_round(write(body, imports="ctypes, time"), square)
        assert caught.value.reason is reason
        assert (await impatient.run_round(HONEST, square))[0].score == -10_000


async def test_time_for_a_large_model_extends_the_round() -> None:
    async with OwnerCode(round_seconds=0.0) as impatient:
        assert (await impatient.run_round(HONEST, square, model_seconds=60.0))[0].score == -10_000


async def test_zygote_does_not_load_torch() -> None:
    """With torch loaded, every fork would have to copy its pages."""
    async with OwnerCode() as owner_code:
        zygote = await owner_code.start()
        assert "torch" not in read_maps(zygote.pid)


async def test_stop_after_a_round_leaves_no_process_or_socket() -> None:
    this = psutil.Process()
    before = this.num_fds()
    async with OwnerCode() as owner_code:
        await owner_code.run_round(HONEST, square)
        zygote = await owner_code.start()
    assert not psutil.pid_exists(zygote.pid)
    await until(lambda: this.num_fds() <= before)


def read_maps(pid: int) -> str:
    return Path(f"/proc/{pid}/maps").read_text()


SOLVING = b"""
import numpy as np
from scipy import optimize
from scipy.integrate import solve_ivp

def evaluate(model, rng):
    fallen = solve_ivp(lambda _, y: -y, (0, 1), [1.0], rtol=1e-9, atol=1e-9).y[0, -1]
    best = optimize.minimize_scalar(lambda x: model(np.full((1, 1), x))[0, 0], bounds=(-3, 2), method="bounded").fun
    return round(fallen + best, 6)
"""


async def test_evaluator_with_solvers_can_use_scipy_in_the_sandbox() -> None:
    job = RoundJob(bytes(16), 256, None, SOLVING)
    async with OwnerCode(module=SOLVER_MODULE) as running:
        official, _ = await running.run_round(replace(job, deal=Deal(bytes(16), 0, 16)), square)
    assert official.score == 467_879  # 1 / e plus the model's minimum output
