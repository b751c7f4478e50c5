"""Tests for the evaluator client against the real service, over TCP and a Unix socket."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from services.evaluator.evaluation_queue import EvaluationQueue
from services.evaluator.handlers import build_evaluate_handler
from tests.kit.scoring.artefacts import SQUARE, square_request
from tests.kit.scoring.evaluator_service import run_evaluator
from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from tests.kit.scoring.holdout import holdout_evaluator, holdout_request
from tests.kit.waiting import until
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.operator.priority import use_priority
from zarathustra.runtime.http import serve_http
from zarathustra.scoring.pool import GetPriority
from zarathustra.wire.evaluator import (
    MAX_REQUEST_BYTES,
    EvaluateRequest,
    EvaluateResult,
    Priority,
)

VALID = EvaluateResult(
    Code.VALID, None, (Micro(1),), (Micro(2),), Gain(Micro(1), Micro(1), is_approximate=False), "engine"
)
SQUARE_ON_GPU = json.dumps(json.loads(SQUARE) | {"engine": "cuda"}).encode()


async def answer_valid(*_: object) -> EvaluateResult:
    return VALID


@asynccontextmanager
async def serve(queue: EvaluationQueue) -> AsyncIterator[str]:
    app = web.Application()
    app.add_routes([web.post("/evaluate", build_evaluate_handler(queue))])
    async with serve_http(app, "127.0.0.1:0") as port:
        yield f"tcp:127.0.0.1:{port}"


async def refusal(address: str, request: EvaluateRequest | None = None) -> ZarathustraError:
    async with EvaluatorClient(address, timeout_seconds=5) as client:
        with pytest.raises((Retry, Invalid)) as caught:
            await client.evaluate(request or square_request())
    return caught.value


async def test_service_process_evaluates_over_tcp_and_a_unix_socket(tmp_path: Path) -> None:
    async with run_evaluator(tmp_path / "socket") as address:
        async with EvaluatorClient(f"unix:{tmp_path / 'socket'}") as client:
            good = await client.evaluate(square_request())
            bad = await client.evaluate(square_request(challenger=b"junk"))
            failed = await client.evaluate(square_request(architecture=b"{}"))
            hidden = await client.evaluate(holdout_request(evaluator=holdout_evaluator("auroc")))
        async with EvaluatorClient(f"tcp:{address}") as client:
            again = await client.evaluate(square_request())
            engines = await client.fetch_engines()
            with pytest.raises(Retry) as no_gpu:
                await client.evaluate(square_request(architecture=SQUARE_ON_GPU))
        async with aiohttp.ClientSession() as session, session.get(f"http://{address}/metrics") as response:
            metrics = await response.text()

    assert (good.code, len(good.champion_rounds), good.engine != "") == (Code.VALID, 16, True)
    assert again == good
    assert (engines, no_gpu.value.reason) == ({"float32", "exact", "cpu"}, Reason.NO_GPU)  # the operator abstains
    assert (bad.code, bad.reason) == (Code.INVALID, Reason.BAD_HEADER)
    assert (failed.code, failed.reason) == (Code.EVALUATOR_FAILED, Reason.BAD_FORMAT)
    assert hidden.gain is not None
    assert hidden.gain.is_jackknife
    # The request was sent twice but evaluated once, because the second response came from the cache.
    assert 'zarathustra_evaluator_evaluations_total{code="VALID",reason=""} 2.0' in metrics
    assert "zarathustra_evaluator_worker_starts 2.0" in metrics  # one worker has torch, for the GPU engine


async def test_client_is_asked_to_retry_when_the_queue_is_full() -> None:
    gate = asyncio.Event()

    async def wait(*_: object) -> EvaluateResult:
        await gate.wait()
        return VALID

    queue = EvaluationQueue(wait, max_waiting=0, workers=2)
    async with serve(queue) as address, EvaluatorClient(address) as client:
        asking = [asyncio.create_task(client.evaluate(square_request(rounds=rounds))) for rounds in (2, 3)]
        await until(lambda: queue.pending == 2)
        error = await refusal(address)
        gate.set()
        assert await asyncio.gather(*asking) == [VALID, VALID]
        assert client.workers == 2
    assert isinstance(error, Retry)
    assert error.reason is Reason.EVALUATOR_BUSY


async def test_request_passes_on_its_priority_and_cancelling_it_stops_the_evaluation() -> None:
    priorities: list[int] = []

    async def wait(_request: EvaluateRequest, get_priority: GetPriority) -> EvaluateResult:
        priorities.append(get_priority())
        try:
            return await asyncio.Future()
        finally:
            priorities.clear()

    async with serve(EvaluationQueue(wait, max_waiting=0)) as address, EvaluatorClient(address) as client:
        with use_priority(Priority.PROPOSAL):
            asking = asyncio.create_task(client.evaluate(square_request()))
        await until(lambda: priorities == [Priority.PROPOSAL])
        asking.cancel()
        await until(lambda: not priorities)


async def test_client_passes_on_the_reason_when_the_sandbox_is_unavailable() -> None:
    async def fail(*_: object) -> EvaluateResult:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "test")

    async with serve(EvaluationQueue(fail, max_waiting=0)) as address:
        error = await refusal(address)
    assert isinstance(error, Retry)
    assert error.reason is Reason.SANDBOX_UNAVAILABLE


async def test_oversized_request_is_rejected_without_an_evaluation() -> None:
    queue = EvaluationQueue(answer_valid, max_waiting=0)
    async with serve(queue) as address:
        error = await refusal(address, square_request(challenger=bytes(MAX_REQUEST_BYTES)))
    assert error.reason in (Reason.OVERSIZE, Reason.EVALUATOR_UNREACHABLE)  # the rejection may interrupt the upload
    assert queue.pending == 0


async def test_format_that_the_service_or_its_caller_lacks_gets_no_result(tmp_path: Path) -> None:
    later = goal_evaluator().replace(b"EVALUATOR_7", b"EVALUATOR_8")
    async with run_evaluator(tmp_path / "socket") as address, EvaluatorClient(f"tcp:{address}") as client:
        assert (await client.evaluate(goal_request())).gain.is_worst_half
        assert (await client.evaluate(goal_request(rounds=17))).code is Code.EVALUATOR_FAILED
        for evaluator, formats in ((None, ("float32",)), (later, ()), (later, KNOWN_FORMATS)):
            with pytest.raises(Retry) as caught:
                await client.evaluate(goal_request(evaluator, formats=formats))
            assert caught.value.reason is Reason.BAD_FORMAT


async def test_service_with_untested_numpy_is_ready_but_certifies_no_failure(tmp_path: Path) -> None:
    (tmp_path / "numpy-9.0.dist-info").mkdir()
    (tmp_path / "numpy-9.0.dist-info" / "METADATA").write_text("Name: numpy\nVersion: 9.0\n")
    async with run_evaluator(tmp_path / "socket", PYTHONPATH=str(tmp_path)) as address:
        async with EvaluatorClient(f"tcp:{address}") as client:
            assert (await client.evaluate(goal_request())).code is Code.VALID
        error = await refusal(f"tcp:{address}", goal_request(goal_evaluator("loss = np.removed(x)")))
    assert (type(error), error.reason) == (Retry, Reason.UNTESTED_LIBRARY)
