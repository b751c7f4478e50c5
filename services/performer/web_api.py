"""`POST /task/execute`: evaluates a task on request, in the format of Othentic's execution service.

    {"taskDefinitionId": 0, "taskId": 0x…}
      ─▶ {"data": {"proofOfTask": CID, "data": 0x…, "taskDefinitionId": 0, "performer": 0x…}, "error": false, …}

The response's `data` is the request body for an attester's `POST /task/validate`. This route signs and proposes
nothing: the performer does that on its own, once per attempt.
"""

from collections.abc import Awaitable, Callable

from aiohttp import web

from services.performer.handlers import Evaluated
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.operator_sender import TASK_DEFINITION_ID, encode_evaluation
from zarathustra.core.config_files import parse_json
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, TaskId, validate_length
from zarathustra.runtime.web.web_api import Reply, build_route

Execute = Callable[[TaskId], Awaitable[Evaluated]]


def build_routes(execute: Execute) -> list[web.RouteDef]:
    """Build the `/task/execute` route, which evaluates a task on request.

    `execute` raises Invalid if another operator is the selected performer, and Retry for a 503 response.
    """

    async def answer(task_id: TaskId) -> Reply:
        return Reply(build_document(await execute(task_id)))

    return [build_route("/task/execute", parse_request_body, answer)]


def parse_request_body(body: bytes) -> TaskId:
    """Return the task id in a request body. Raises Invalid(UNPARSABLE)."""
    try:
        document = parse_json(body.decode())
        task_id, kind = bytes.fromhex(document["taskId"].removeprefix("0x")), document["taskDefinitionId"]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Invalid(Reason.UNPARSABLE, "parse the request", error=repr(error)[:200]) from error
    validate_length("taskId", task_id, 32)
    if kind != TASK_DEFINITION_ID:
        raise Invalid(Reason.UNPARSABLE, f"taskDefinitionId must be {TASK_DEFINITION_ID}")
    return TaskId(task_id)


def build_document(evaluated: Evaluated) -> dict[str, object]:
    """Build the `data` field of a `/task/execute` response.

    The same JSON object can be sent as the request body of a validator's `/task/validate` route.
    """
    return {
        "proofOfTask": evaluated.proof_of_task,
        "data": format_data(encode_evaluation(evaluated.evaluation)),
        "taskDefinitionId": TASK_DEFINITION_ID,
        "performer": format_address(Address(evaluated.evaluation.performer)),
    }
