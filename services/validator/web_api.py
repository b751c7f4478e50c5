"""The AVS WebAPI route `POST /task/validate`, which checks an evaluation without signing anything.

    {"proofOfTask": CID, "data": 0x…, "taskDefinitionId": 0, "performer": 0x…} ─▶ {"data": true, "error": false, …}

`data` is `abi.encode(Evaluation)`, as on chain. A caller may punish the performer on `false`, so that is returned only
for faults in what the performer published. If this operator may not vote or is too late, the response is an error.
A request with only `proofOfTask` asks whether that report is correct.
"""

from collections.abc import Awaitable, Callable

from aiohttp import web

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.chain.operator_sender import TASK_DEFINITION_ID, decode_evaluation
from zarathustra.core.config_files import parse_json
from zarathustra.core.decision import Answer, Decision
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, Evaluation, OperatorId
from zarathustra.runtime.web.web_api import Reply, build_route

PERFORMERS_FAULTS = frozenset({Reason.REPORT_MISMATCH, Reason.WRONG_INPUT})

Judge = Callable[[Evaluation | None, Cid], Awaitable[Decision]]


def build_routes(judge: Judge) -> list[web.RouteDef]:
    """Build the `/task/validate` route. `judge` raises Invalid if we may not vote, and Retry if it cannot decide."""

    async def answer(question: tuple[Evaluation | None, Cid]) -> Reply:
        try:
            decision = await judge(*question)
        except Invalid as error:
            if error.reason not in PERFORMERS_FAULTS:
                raise
            return Reply(data=False, message=str(error))
        if decision.answer is Answer.ABSTAIN and decision.reason is not None:  # abstentions always have a reason
            raise Retry(decision.reason, "cannot decide")
        return Reply(data=decision.answer is Answer.APPROVE, message=decision.reason_code)

    return [build_route("/task/validate", parse_request_body, answer)]


def parse_request_body(body: bytes) -> tuple[Evaluation | None, Cid]:
    """Parse a request into the evaluation, if it has one, and its report's CID. Raises Invalid(UNPARSABLE)."""
    try:
        document = parse_json(body.decode())
        if document.keys() == {"proofOfTask"} and isinstance(document["proofOfTask"], str):
            return None, Cid(document["proofOfTask"])
        proof_of_task, data = document["proofOfTask"], bytes.fromhex(document["data"].removeprefix("0x"))
        performer = OperatorId(parse_address(document["performer"]))
        definition = document["taskDefinitionId" if "taskDefinitionId" in document else "taskDefinitionID"]
        is_ours = definition == TASK_DEFINITION_ID
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Invalid(Reason.UNPARSABLE, "parse the request", error=repr(error)[:200]) from error
    evaluation = decode_evaluation(data)
    if not isinstance(proof_of_task, str) or not is_ours or performer != evaluation.performer:
        raise Invalid(Reason.UNPARSABLE, "proofOfTask, taskDefinitionId or performer does not match the data")
    return evaluation, Cid(proof_of_task)
