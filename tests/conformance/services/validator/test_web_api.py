"""HTTP tests for every response and status code of the validator's `POST /task/validate`."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from services.validator.web_api import Judge, build_routes
from tests.kit.signing.values import make_evaluation
from tests.kit.waiting import within
from zarathustra.chain.operator_sender import encode_evaluation
from zarathustra.core.decision import APPROVAL, Answer, Decision
from zarathustra.core.digests import report_hash
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, Evaluation, OperatorId
from zarathustra.runtime.http import serve_http

REPORT = Cid("bafkreport")
EVALUATION = replace(make_evaluation(OperatorId(b"\x0a" * 20)), report_hash=report_hash(REPORT))
DATA = "0x" + encode_evaluation(EVALUATION).hex()
QUESTION = {"proofOfTask": REPORT, "data": DATA, "taskDefinitionId": 0, "performer": "0x" + "0a" * 20}


def answer_with(answer: Decision | ZarathustraError, expected: Evaluation | None = EVALUATION) -> Judge:
    async def judge(evaluation: Evaluation, proof_of_task: Cid) -> Decision:
        assert (evaluation, proof_of_task) == (expected, REPORT)
        if isinstance(answer, ZarathustraError):
            raise answer
        return answer

    return judge


class Client:
    def __init__(self, session: aiohttp.ClientSession, url: str) -> None:
        self._session = session
        self._url = url

    async def ask(self, **request: Any) -> tuple[int, Any, str | None]:
        """Send a request and return the status, the JSON body and the `Retry-After` header."""
        async with self._session.post(self._url, **request) as response:
            return response.status, await response.json(), response.headers.get("Retry-After")


@asynccontextmanager
async def serve(judge: Judge) -> AsyncIterator[Client]:
    app = web.Application()
    app.add_routes(build_routes(judge))
    async with serve_http(app, "127.0.0.1:0") as port, aiohttp.ClientSession() as session:
        yield Client(session, f"http://127.0.0.1:{port}/task/validate")


@pytest.mark.parametrize(
    "decided, is_right, message",
    [
        (APPROVAL, True, ""),
        (Decision(Answer.REJECT, Reason.SCORE_MISMATCH), False, "score_mismatch"),
        (Invalid(Reason.WRONG_INPUT, "other input"), False, "wrong_input: other input"),
    ],
)
async def test_validate_reports_whether_the_evaluation_is_correct(
    decided: Decision | ZarathustraError, is_right: bool, message: str
) -> None:
    async with serve(answer_with(decided)) as client:
        assert await client.ask(json=QUESTION) == (200, {"data": is_right, "error": False, "message": message}, None)


async def test_validate_returns_an_error_if_the_performer_is_not_at_fault() -> None:
    async with serve(answer_with(Invalid(Reason.UNKNOWN_OPERATOR, "we are not in the task's set"))) as client:
        status, document, _ = await client.ask(json=QUESTION)
    assert (status, document["data"], document["error"]) == (409, None, True)


async def test_validate_accepts_the_alternative_spelling_of_task_definition_id() -> None:
    question = {"taskDefinitionID" if name == "taskDefinitionId" else name: value for name, value in QUESTION.items()}
    async with serve(answer_with(APPROVAL)) as client:
        assert (await client.ask(json=question))[0] == 200


@pytest.mark.parametrize(
    "undecided", [Retry(Reason.RPC_UNREACHABLE, "ask node"), Decision(Answer.ABSTAIN, Reason.OUT_OF_TIME)]
)
async def test_validate_returns_retry_after_instead_of_abstaining(undecided: Decision | ZarathustraError) -> None:
    async with serve(answer_with(undecided)) as client:
        status, document, retry_after = await client.ask(json=QUESTION)
    assert (status, document["data"], document["error"]) == (503, None, True)
    assert retry_after is not None


async def test_validate_reports_busy_while_another_request_is_in_progress() -> None:
    asked, done = asyncio.Event(), asyncio.Event()

    async def judge(_evaluation: Evaluation, _proof_of_task: Cid) -> Decision:
        asked.set()
        await done.wait()
        return APPROVAL

    async with serve(judge) as client:
        first = asyncio.create_task(client.ask(json=QUESTION))
        await within(asked.wait())
        assert (await client.ask(json=QUESTION))[0] == 429
        done.set()
        assert (await within(first))[0] == 200
        assert (await client.ask(json=QUESTION))[0] == 200


@pytest.mark.parametrize(
    "request_",
    [
        {"data": b"no JSON"},
        {"data": b"\xff\xfe"},
        {"json": []},
        {"json": {"proofOfTask": 7}},
        {"json": {"proofOfTask": REPORT, "data": DATA}},
        {"json": QUESTION | {"data": "0xzz"}},
        {"json": QUESTION | {"data": DATA[:-2]}},
        {"json": QUESTION | {"data": None}},
        {"json": QUESTION | {"proofOfTask": 7}},
        {"json": QUESTION | {"taskDefinitionId": 1}},
        {"json": QUESTION | {"performer": "0x" + "0b" * 20}},
    ],
)
async def test_validate_rejects_a_malformed_request(request_: dict[str, Any]) -> None:
    async with serve(answer_with(APPROVAL)) as client:
        status, document, _ = await client.ask(**request_)
    assert (status, document["error"]) == (400, True)


@pytest.mark.parametrize(
    ("decided", "expected"),
    [
        (APPROVAL, (200, True)),
        (Invalid(Reason.REPORT_MISMATCH, "parse report"), (200, False)),
        (Retry(Reason.UNAVAILABLE, "fetch the report"), (503, None)),
        (Invalid(Reason.BAD_CID, "parse the CID"), (409, None)),
    ],
)
async def test_validate_takes_a_report_alone(decided: Decision | ZarathustraError, expected: tuple) -> None:
    async with serve(answer_with(decided, None)) as client:
        status, document, _ = await client.ask(json={"proofOfTask": REPORT})
    assert (status, document["data"]) == expected
