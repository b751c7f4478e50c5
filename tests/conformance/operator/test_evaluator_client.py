"""Tests for how the evaluator's HTTP client turns each response into a result or an error."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from tests.kit.scoring.artefacts import square_request
from tests.kit.scoring.goal_projects import goal_request
from tests.kit.waiting import let_others_run, within
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.operator.evaluator_client import MAX_WAIT_SECONDS, EvaluatorClient
from zarathustra.runtime.http import serve_http
from zarathustra.wire.evaluator import MAX_RESULT_BYTES, EvaluateResult, encode_result

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


def answer_with(**answer: Any) -> Handler:
    async def on_request(_request: web.Request) -> web.Response:
        return web.Response(**answer)

    return on_request


@asynccontextmanager
async def connect(on_request: Handler) -> AsyncIterator[EvaluatorClient]:
    """Yield a client connected to a server that handles every request with `on_request`."""
    app = web.Application()
    app.add_routes([web.get("/{path}", on_request), web.post("/{path}", on_request)])
    async with serve_http(app, "127.0.0.1:0") as port, EvaluatorClient(f"tcp:127.0.0.1:{port}") as client:
        yield client


async def refuse(**answer: Any) -> ZarathustraError:
    """Return the error that an evaluation raises when the server sends the given response."""
    async with connect(answer_with(**answer)) as client:
        with pytest.raises((Retry, Invalid)) as caught:
            await client.evaluate(square_request())
    return caught.value


@pytest.mark.parametrize(
    ("retry_after", "details"),
    [
        ("7", {"retry_after_seconds": 7}),
        ("900", {"retry_after_seconds": MAX_WAIT_SECONDS}),
        ("soon", {}),
    ],
)
async def test_busy_service_error_says_when_to_retry(retry_after: str, details: dict[str, int]) -> None:
    error = await refuse(status=503, headers={"X-Reason": "evaluator_busy", "Retry-After": retry_after})
    assert isinstance(error, Retry)
    assert (error.reason, error.details) == (Reason.EVALUATOR_BUSY, details)


@pytest.mark.parametrize(
    ("status", "stated", "kind", "reason"),
    [
        (400, "oversize", Invalid, Reason.OVERSIZE),
        (408, "timeout", Retry, Reason.TIMEOUT),
        (500, "", Retry, Reason.EVALUATOR_UNREACHABLE),
        (503, "made up", Retry, Reason.EVALUATOR_UNREACHABLE),
    ],
)
async def test_rejected_evaluation_gives_the_reason_and_whether_it_is_retryable(
    status: int, stated: str, kind: type[ZarathustraError], reason: Reason
) -> None:
    error = await refuse(status=status, headers={"X-Reason": stated})
    assert isinstance(error, kind)
    assert error.reason is reason


async def test_response_of_maximum_size_is_read_completely() -> None:
    error = await refuse(body=b"\xff" * MAX_RESULT_BYTES)
    assert (type(error), error.reason) == (Invalid, Reason.UNPARSABLE)
    error = await refuse(body=b"\xff" * (MAX_RESULT_BYTES + 1))
    assert (type(error), error.reason) == (Retry, Reason.EVALUATOR_UNREACHABLE)


async def test_chunked_response_is_read_completely() -> None:
    result = EvaluateResult(Code.INVALID, Reason.BAD_HEADER, (), ())

    async def on_request(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse()
        await response.prepare(request)
        for byte in encode_result(result):
            await response.write(bytes([byte]))
            await let_others_run()
        return response

    async with connect(on_request) as client:
        assert await client.evaluate(square_request()) == result


async def test_endless_response_is_aborted() -> None:
    async def on_request(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse()
        await response.prepare(request)
        while True:
            await response.write(bytes(MAX_RESULT_BYTES))

    async with connect(on_request) as client:
        with pytest.raises(Retry, match="too long"):
            await within(client.evaluate(square_request()))


async def test_probe_reports_an_unready_or_stopped_service_as_unreachable() -> None:
    async with connect(answer_with()) as client:
        await client.probe()
    with pytest.raises(RuntimeError, match="not open"):
        await client.probe()
    async with connect(answer_with(status=503)) as client:
        with pytest.raises(Retry) as caught:
            await client.probe()
        assert caught.value.reason is Reason.EVALUATOR_UNREACHABLE
    async with EvaluatorClient("unix:/nobody/listens/here") as client:
        with pytest.raises(Retry) as caught:
            await client.probe()
        assert caught.value.reason is Reason.EVALUATOR_UNREACHABLE


async def test_using_an_unopened_client_is_a_programming_error() -> None:
    client = EvaluatorClient("tcp:127.0.0.1:1")
    for asking in (client.probe(), client.evaluate(square_request())):
        with pytest.raises(RuntimeError, match="context manager"):
            await asking


@pytest.mark.parametrize("address", ["unix:/nobody/listens/here", "tcp:127.0.0.1:1"])
async def test_evaluate_reports_unreachable_when_nothing_is_listening(address: str) -> None:
    async with EvaluatorClient(address) as client:
        with pytest.raises(Retry) as caught:
            await client.evaluate(square_request())
    assert caught.value.reason is Reason.EVALUATOR_UNREACHABLE


async def test_client_connects_over_a_unix_socket(tmp_path: Path) -> None:
    result = EvaluateResult(Code.INVALID, Reason.UNSTABLE, (), ())
    app = web.Application()
    app.add_routes([web.post("/evaluate", answer_with(body=encode_result(result)))])
    runner = web.AppRunner(app)
    await runner.setup()
    try:
        await web.UnixSite(runner, f"{tmp_path}/evaluator").start()
        async with EvaluatorClient(f"unix:{tmp_path}/evaluator") as client:
            assert await client.evaluate(square_request()) == result
    finally:
        await runner.cleanup()


@pytest.mark.parametrize("address", ["", "tcp:", "unix:", "unix:here", "http://127.0.0.1:80", "/run/evaluator"])
def test_malformed_service_address_is_rejected(address: str) -> None:
    with pytest.raises(Invalid) as caught:
        EvaluatorClient(address)
    assert caught.value.reason is Reason.BAD_SETTING


async def test_service_that_lacks_a_format_cannot_blame_the_owner() -> None:
    failed = EvaluateResult(Code.EVALUATOR_FAILED, Reason.BAD_EVALUATOR, (), ())
    async with connect(answer_with(body=encode_result(failed))) as client:
        assert await client.evaluate(square_request()) == failed
        with pytest.raises(Retry, match="lacks evaluator/7"):
            await client.evaluate(goal_request())
