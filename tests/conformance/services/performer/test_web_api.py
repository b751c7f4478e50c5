"""HTTP tests for the performer's `POST /task/execute`: a response that attesters can validate, and all errors."""

import json
from dataclasses import replace
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from services.performer.handlers import Evaluated
from services.performer.web_api import build_routes
from services.validator.web_api import parse_request_body
from tests.kit.signing.values import make_evaluation
from zarathustra.core.digests import report_hash
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, OperatorId, TaskId
from zarathustra.runtime.http import serve_http

TASK = TaskId(b"\x01" * 32)
REPORT = Cid("bafkreport")
EVALUATION = replace(make_evaluation(OperatorId(b"\x0a" * 20)), report_hash=report_hash(REPORT))
QUESTION = {"taskDefinitionId": 0, "taskId": "0x" + TASK.hex()}


async def ask(question: Any, refusal: ZarathustraError | None = None) -> tuple[int, Any]:
    """Send a request to the performer's route and return the status and JSON body.

    The evaluation raises `refusal` if one is given, and succeeds otherwise.
    """

    async def execute(task_id: TaskId) -> Evaluated:
        assert task_id == TASK
        if refusal is not None:
            raise refusal
        return Evaluated(EVALUATION, REPORT, "")

    app = web.Application()
    app.add_routes(build_routes(execute))
    async with (
        serve_http(app, "127.0.0.1:0") as port,
        aiohttp.ClientSession() as session,
        session.post(f"http://127.0.0.1:{port}/task/execute", json=question) as response,
    ):
        return response.status, await response.json()


async def test_execute_returns_the_validation_request_for_our_own_attempt() -> None:
    status, document = await ask(QUESTION)
    assert (status, document["error"]) == (200, False)
    assert parse_request_body(json.dumps(document["data"]).encode()) == (EVALUATION, REPORT)


@pytest.mark.parametrize(
    "refusal, expected",
    [(Invalid(Reason.WRONG_PERFORMER, "another one"), 409), (Retry(Reason.NO_SEED, "too early"), 503)],
)
async def test_execute_rejects_an_attempt_that_is_not_ours_or_not_current(
    refusal: ZarathustraError, expected: int
) -> None:
    status, document = await ask(QUESTION, refusal)
    assert (status, document) == (expected, {"data": None, "error": True, "message": str(refusal)})


@pytest.mark.parametrize(
    "question",
    [
        [],
        {"taskDefinitionId": 0},
        QUESTION | {"taskId": "0xzz"},
        QUESTION | {"taskId": "0x01"},
        QUESTION | {"taskId": 7},
        QUESTION | {"taskDefinitionId": 1},
    ],
)
async def test_execute_rejects_a_malformed_request(question: Any) -> None:
    status, document = await ask(question)
    assert (status, document["error"]) == (400, True)
