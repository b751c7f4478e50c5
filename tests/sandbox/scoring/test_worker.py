"""Tests that the sandboxed worker is deterministic and confined. `test_scorer.py` covers crashes and hangs."""

import asyncio
import gc
import json
import os
import signal
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import pytest_asyncio
from safetensors.numpy import save

from tests.kit.scoring.adapters import adapter_job
from tests.kit.scoring.artefacts import (
    PINNED_SQUARE,
    PYTHON_EVALUATOR,
    SEED,
    SQUARE,
    SQUARE_ROWS,
    architecture,
    build_squares,
    constant_parameters,
    data_evaluator,
    evaluator,
    node,
    python_data_evaluator,
    square_job,
    square_parameters,
    square_request,
)
from tests.kit.scoring.engines import score_job
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Ppm, TaskId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.report import conclude
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.jobs import ScoringJob, encode_run
from zarathustra.scoring.scorer import Scorer
from zarathustra.scoring.worker_environment import LARGE_MODELS, PLAIN
from zarathustra.wire.evaluator import EvaluateRequest

# All tests share one event loop and sandbox, because a worker takes seconds to start. The scorer must survive them all.
pytestmark = pytest.mark.asyncio(loop_scope="module")

SQUARES = build_squares()

# About a minute of work: well within the limit, and long enough to interrupt.
SLOW_WIDTH = 1500
SLOW = architecture(
    [
        node("h", "Linear", "x", in_features=1, out_features=SLOW_WIDTH),
        node("g", "Linear", "h", in_features=SLOW_WIDTH, out_features=SLOW_WIDTH),
        node("y", "Linear", "g", in_features=SLOW_WIDTH, out_features=1),
    ]
)


def slow_job() -> ScoringJob:
    return ScoringJob(SLOW, evaluator(samples=4096, metric="mae"), constant_parameters(SLOW, 0.0001), 50, SEED)


def every_op_job() -> ScoringJob:
    raw = build_every_op()
    return ScoringJob(raw, build_every_op_evaluator(), save(build_tensors(parse_architecture(raw))), 16, SEED)


def data_set_job() -> ScoringJob:
    """Return a job that samples from a data set with every kind of augmentation."""
    data = build_squares(x=np.linspace(-2, 2, SQUARE_ROWS * 4, dtype=np.float32).reshape(SQUARE_ROWS, 4))
    names = {"shift": {"by": 1}, "crop": {"by": 3}, "flip": {}, "noise": {"std": 0.1}, "mix": {"share": 0.1}}
    changes = [{"change": name, **arguments} for name, arguments in names.items()]
    return replace(square_job(), evaluator=data_evaluator(data, augment=changes, metric="mse", samples=150), data=data)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared_scorer() -> AsyncIterator[Scorer]:
    async with Scorer() as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def scorer(shared_scorer: Scorer) -> Scorer:
    await shared_scorer.start()
    return shared_scorer


def pid_of(scorer: Scorer) -> int:
    assert scorer.worker_pid is not None
    return scorer.worker_pid


async def reason_of(scorer: Scorer, job: ScoringJob) -> Reason:
    with pytest.raises(Invalid) as caught:
        await scorer.score(job)
    return caught.value.reason


async def wait_until_busy(pid: int) -> None:
    """Return once the worker has computed for a while."""
    start = read_cpu_ticks(pid)
    await until(lambda: read_cpu_ticks(pid) >= start + 20)


def read_cpu_ticks(pid: int) -> int:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])


async def test_sandboxed_worker_gives_the_same_scores_as_in_process_scoring(scorer: Scorer) -> None:
    """The worker is a single-threaded sandboxed process. The jobs cover all ops, generators and augmentations."""
    for job in (square_job(), every_op_job(), data_set_job(), adapter_job(0.5)):
        assert encode_run(await scorer.score(job)) == encode_run(score_job(job))


async def test_score_is_unaffected_by_earlier_models(scorer: Scorer) -> None:
    pid, first = pid_of(scorer), encode_run(await scorer.score(square_job()))
    await scorer.score(square_job(noise=0.5))
    await scorer.score(every_op_job())
    assert encode_run(await scorer.score(square_job())) == first
    assert pid_of(scorer) == pid


async def test_rejected_model_reports_its_reason_and_the_worker_survives(scorer: Scorer) -> None:
    good, pid = square_job(), pid_of(scorer)
    assert await reason_of(scorer, replace(good, parameters=b"")) is Reason.BAD_HEADER
    assert await reason_of(scorer, replace(good, architecture=b"{")) is Reason.BAD_JSON
    assert await reason_of(scorer, replace(good, evaluator=evaluator(metric="x"))) is Reason.BAD_EVALUATOR
    assert await reason_of(scorer, replace(good, rounds=60_000)) is Reason.BAD_EVALUATOR
    await scorer.score(good)
    assert pid_of(scorer) == pid


async def test_rejected_model_is_not_kept_in_memory_by_its_exception(scorer: Scorer) -> None:
    """An exception held by a local variable in its own traceback is freed only by the garbage collector."""
    gc.collect()
    gc.disable()
    try:
        with pytest.raises(Invalid):
            await scorer.score(replace(square_job(), parameters=b"refused"))
        assert not [kept for kept in gc.get_objects() if type(kept) is ScoringJob and kept.parameters == b"refused"]
    finally:
        gc.enable()


async def test_integers_fed_to_a_float_input_are_scored(scorer: Scorer) -> None:
    job = replace(square_job(), evaluator=evaluator(inputs={"x": {"generator": "integers", "low": 0, "high": 9}}))
    assert len((await scorer.score(job)).scores) == job.rounds


async def test_job_is_retried_if_the_worker_is_killed_once(scorer: Scorer) -> None:
    pid = pid_of(scorer)
    short = replace(slow_job(), evaluator=evaluator(samples=1024, metric="mae"), rounds=16)
    scoring = asyncio.create_task(scorer.score(short))
    await wait_until_busy(pid)
    os.kill(pid, signal.SIGKILL)
    assert len((await scoring).scores) == 16
    assert pid_of(scorer) != pid


async def test_cancelled_job_leaves_no_partial_response(scorer: Scorer) -> None:
    scoring = asyncio.create_task(scorer.score(slow_job()))
    await wait_until_busy(pid_of(scorer))
    scoring.cancel()
    with pytest.raises(asyncio.CancelledError):
        await scoring
    assert encode_run(await scorer.score(square_job())) == encode_run(score_job(square_job()))


# Four samples reach the limit on live elements: first h and its copies, then the copies and their activation.
LARGEST = architecture(
    [
        node("h", "Linear", "x", in_features=1, out_features=65_000),
        node("a", "Concat", *["h"] * 8),
        node("b", "ReLU", "a"),
        node("r", "Reshape", "b", shape=[8, 65_000]),
        node("m", "MeanPool", "r", dim=2),
        node("y", "Linear", "m", in_features=8, out_features=1),
    ]
)


@pytest.mark.slow
async def test_largest_live_activations_fit_in_worker_memory(scorer: Scorer) -> None:
    parsed = parse_architecture(LARGEST)
    assert parsed.live_elements > 1_000_000
    job = ScoringJob(LARGEST, evaluator(metric="mae", samples=256), save(build_tensors(parsed)), 16, SEED)
    assert len((await scorer.score(job)).scores) == 16


async def test_worker_process_is_confined(scorer: Scorer) -> None:
    pid = pid_of(scorer)
    status = read_status(pid)
    assert status["Seccomp"].strip() == "2"
    assert status["NoNewPrivs"].strip() == "1"
    assert status["Threads"].strip() == "1"
    if os.getuid() == 0:  # only root can read this: the worker is not dumpable
        assert status["Uid"].split() == ["65534"] * 4
        assert len(os.listdir(f"/proc/{pid}/fd")) == 4  # /dev/null three times, and the socket
        pins = {**PLAIN, **LARGE_MODELS}.items()
        assert read_environment(pid) == [part for name, value in pins for part in f"{name}={value}".split(":")]


def read_status(pid: int) -> dict[str, str]:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return {name: value for name, _, value in (line.partition(":") for line in lines)}


def read_environment(pid: int) -> list[str]:
    """Return a process's initial environment. Also splits at colons, which older glibc versions overwrite."""
    raw = Path(f"/proc/{pid}/environ").read_text(encoding="ascii")
    return raw.rstrip("\0").replace(":", "\0").split("\0")


async def test_malformed_challenger_is_invalid_and_the_next_task_runs(scorer: Scorer) -> None:
    request = EvaluateRequest(
        bytes(32), SQUARE, evaluator(), square_parameters(noise=0.5), b"junk", SEED, 16, 0, Ppm(10_000)
    )
    versions = await scorer.start()
    result = await evaluate(scorer.score, request, versions)
    assert (result.code, result.reason) == (Code.INVALID, Reason.BAD_HEADER)
    assert result.champion_rounds
    good = await evaluate(scorer.score, replace(request, challenger=square_parameters()), versions)
    assert good.code is Code.VALID
    assert all(new > old for old, new in zip(good.champion_rounds, good.challenger_rounds, strict=True))


@pytest.mark.parametrize(
    ("declared", "code", "data"),
    [
        (evaluator(metric="mse", loss_range=4), PYTHON_EVALUATOR, b""),
        (data_evaluator(SQUARES, metric="mse", loss_range=4), python_data_evaluator(SQUARES), SQUARES),
    ],
    ids=["formula", "data set"],
)
@pytest.mark.parametrize("engine", ["cpu", "exact"])
async def test_python_evaluator_matches_the_equivalent_json_evaluator(
    scorer: Scorer, engine: str, declared: bytes, code: bytes, data: bytes
) -> None:
    job = replace(square_job(), architecture=SQUARE if engine == "exact" else PINNED_SQUARE)
    if engine == "exact" and data:
        code = python_data_evaluator(SQUARES, rows="data.rows")
    as_data = await scorer.score(replace(job, evaluator=declared, data=data))
    as_code = await scorer.score(replace(job, evaluator=code, data=data))
    assert as_code.scores == as_data.scores
    assert as_code.losses is not None
    assert as_data.losses is not None
    assert as_code.losses.tolist() == as_data.losses.tolist()


async def test_report_names_the_failing_line_of_owner_code(scorer: Scorer) -> None:
    source = b"def evaluate(model, rng):\n    return 1 / (model([[0.0]]).item() - 0.5)"  # the champion's output is 0.5
    request = square_request(evaluator=source)
    result = await evaluate(scorer.score, request, await scorer.start())
    assert (result.code, result.reason) == (Code.EVALUATOR_FAILED, Reason.EVALUATOR_ERROR)
    report = json.loads(conclude(result, task_id=TaskId(bytes(32)), input_hash=bytes(32)).report)
    assert report["detail"] == "line 2: ZeroDivisionError: division by zero"

    swapped = replace(request, champion=request.challenger, challenger=request.champion)
    result = await evaluate(scorer.score, swapped, await scorer.start())
    assert (result.code, result.reason) == (Code.INVALID, Reason.EVALUATOR_ERROR)


async def test_hostile_owner_code_affects_neither_later_scores_nor_the_worker(scorer: Scorer) -> None:
    pid, first = pid_of(scorer), await scorer.score(square_job())
    for body in ("os._exit(0)", "os.write(3, b'\\xff' * 999)", "model([[0.0]] * 9999)", "model('x')"):
        source = f"def evaluate(model, rng):\n    os = __import__('os'); {body}"
        with pytest.raises(Invalid):
            await scorer.score(replace(square_job(), evaluator=source.encode()))
    assert (await scorer.score(square_job())).scores == first.scores
    assert pid_of(scorer) == pid
