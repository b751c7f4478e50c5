"""Parse JSON-RPC responses into results, reverts, rate limits and other errors.

Nodes and providers use different messages, error codes and HTTP statuses. An error's text is therefore only used as a
hint, and only where a wrong guess is harmless. Any error that is not a revert, a rate limit or a timeout is `Refused`.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple

from zarathustra.core.errors import Invalid, Outage, Retry, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.system.http_client import find_problem_message
from zarathustra.system.retry_after import parse_retry_after

REVERT_CODE: Final = 3  # geth, reth, anvil: "execution reverted", with the revert data in `data`
VM_ERROR_CODE: Final = -32015  # Nethermind: the revert data is embedded in the text of `data`
PRUNED_CODE: Final = 4444  # geth, reth, Nethermind: the logs, receipt or state are no longer stored
KEEP_LOGS: Final = (
    "Use an RPC node that keeps older logs. `reth --full` keeps 10,064 blocks, unless you sync it with "
    "--prune.receipts.before and the block in which the network was deployed"
)
TOO_MANY_REQUESTS: Final = 429  # an HTTP status, which some providers also use as a JSON-RPC error code
REFUSING_STATUSES: Final = frozenset({400, 413})  # with a non-JSON body: the range or batch is too large
ACCESS_ERRORS: Final = {  # by HTTP status, for a response that is not JSON-RPC
    401: "the RPC endpoint rejects the API key or password: check it in the URL",
    403: "the RPC endpoint denies access: check the API key, and the allowed host names (geth: --http.vhosts)",
    404: "this URL is not an RPC endpoint: check its path and its API key",
    **dict.fromkeys((502, 503, 504), "the RPC node behind this URL is stopped, overloaded or still starting"),
}
NOT_FOUND: Final = 404
UNAVAILABLE: Final = 503  # counts as a rate limit if it has a Retry-After header
MAX_MESSAGE_LENGTH: Final = 200

_REVERT_WORD: Final = re.compile(r"\brevert", re.IGNORECASE)
# Every provider has its own error code for rate limits, so we match the message. A limit on the size of one request is
# not a rate limit: we split the batch or the block range instead.
_RATE_WORDS: Final = re.compile(
    r"rate.limit|request.rate|too many requests?|request (count|limit)|requests? (per|limited)|\brps\b|throttl|quota"
    r"|usage limit|(daily|monthly) (limit|cap)|free tier limit|compute units|concurrent requests|no server available"
    r"|too much load|overloaded",
    re.I,
)
_CALL_WORDS: Final = re.compile(r"\b(batch|blocks?|range|logs?|results?|response size)\b", re.I)
_TIMEOUT_WORDS: Final = re.compile(r"\brequest timed? ?out", re.I)  # the provider's own time limit
_FUNDS_WORDS: Final = re.compile(r"insufficient ?funds|exceeds account balance", re.I)  # only sets the reason
_HALT_WORDS: Final = re.compile(
    r"out ?of ?gas|opcode|invalid ?jump|stack ?(underflow|overflow|limit)|evm error|gas uint64 overflow"
    r"|return data out of bounds",
    re.I,
)
_HEX: Final = re.compile(r"0x(?:[0-9a-fA-F]{2})*\b")

Parse = Callable[[Any], Any]
"""Parses a JSON-RPC result. It raises Retry if the result is malformed, so that the next endpoint is tried."""


def keep(answer: Any) -> Any:
    """Return a JSON-RPC result unchanged, even if it is null. This is the default parser."""
    return answer


_validators: ContextVar[Sequence[Parse]] = ContextVar("validators", default=())


@contextmanager
def validate_results(*validators: Parse) -> Iterator[None]:
    """Set the functions that validate the raw results of the next web3.py request or batch, one per call.

    They run inside the provider, so the next endpoint is tried if one raises Retry. web3.py has no argument that could
    carry them there, so they travel in a context variable.
    """
    token = _validators.set(validators)
    try:
        yield
    finally:
        _validators.reset(token)


def take_validators() -> Sequence[Parse]:
    """Return and clear the validators that `validate_results` set."""
    validators = _validators.get()
    _validators.set(())
    return validators


class Call(NamedTuple):
    """A JSON-RPC request: the method, its parameters, and the function that parses its result."""

    method: str
    params: tuple[Any, ...]
    parse: Parse = keep


class CallReverted(Invalid):
    """A contract call reverted. `data` is the ABI-encoded error, or empty if the contract gave none."""

    def __init__(self, message: str, data: bytes) -> None:
        super().__init__(Reason.REVERTED, message, data="0x" + data.hex()[:MAX_MESSAGE_LENGTH])
        self.data = data


class RateLimited(Retry):
    """An RPC endpoint is rate-limiting us. `retry_after_s` is the wait that it asked for, or None."""

    def __init__(self, message: str, retry_after_s: float | None, **details: object) -> None:
        super().__init__(Reason.RATE_LIMITED, message, **details)
        self.retry_after_s = retry_after_s


class Refused(Retry):
    """An RPC endpoint rejected one call, block range or batch. It may still serve other requests."""

    def __init__(self, message: str, **details: object) -> None:
        super().__init__(Reason.LOW_BALANCE if _FUNDS_WORDS.search(message) else Reason.RPC_ERROR, message, **details)

    @property
    def is_evm_halt(self) -> bool:
        """Whether the node ran the call, and its code failed without a revert, for example by running out of gas."""
        return bool(_HALT_WORDS.search(self.message))


class HistoryPruned(Refused):
    """A node has pruned the logs, receipts or state of a requested block. It may still serve newer blocks."""

    has_own_remedy = True

    def __init__(self, cause: str = "the node has pruned the logs of old blocks", **details: object) -> None:
        super().__init__(f"{cause}. {KEEP_LOGS}", **details)


def build_body(calls: Sequence[Call]) -> Any:
    """Build a JSON-RPC request body: an object for one call, or a list for a batch."""
    requests = [
        {"jsonrpc": "2.0", "id": number, "method": call.method, "params": list(call.params)}
        for number, call in enumerate(calls)
    ]
    return requests[0] if len(requests) == 1 else requests


def parse_response(status: int, headers: Mapping[str, str], content: bytes) -> Any:
    """Parse the JSON body of an HTTP response, whatever its status. Raises RateLimited, Outage or Retry."""
    retry_after_s = parse_retry_after(headers)
    if status == TOO_MANY_REQUESTS or (status == UNAVAILABLE and retry_after_s is not None):
        raise RateLimited("too many requests", retry_after_s, status=status)
    if status != NOT_FOUND and (message := find_problem_message(headers, content)):  # from a private network's server
        raise Outage(Reason.RPC_UNREACHABLE, message, status=status)
    try:
        answer = json.loads(content)
    except (ValueError, RecursionError) as error:
        if status in REFUSING_STATUSES:
            raise Refused(content[:MAX_MESSAGE_LENGTH].decode(errors="replace"), status=status) from error
        raise Retry(Reason.RPC_ERROR, ACCESS_ERRORS.get(status, "the response is not JSON"), status=status) from error
    if status in ACCESS_ERRORS and not isinstance(answer, list) and _find_error(answer) is None:
        raise Retry(Reason.RPC_ERROR, ACCESS_ERRORS[status], status=status)
    if isinstance(answer, dict | list):
        return answer
    raise Retry(Reason.RPC_ERROR, "the response is not JSON-RPC", status=status, answer=repr(answer)[:80])


def read_results(calls: Sequence[Call], answers: Any) -> list[Any]:
    """Return the parsed results in the order of the calls. Raises CallReverted, RateLimited or Retry(RPC_ERROR)."""
    return [_read_result(call, answer) for call, answer in zip(calls, _sort(answers, calls), strict=True)]


def _sort(answers: Any, calls: Sequence[Call]) -> list[Any]:
    """Sort a batch's responses into the order of the calls, because nodes may return them in any order."""
    if len(calls) == 1:
        return [answers[0] if isinstance(answers, list) and len(answers) == 1 else answers]
    if not isinstance(answers, list):
        return [answers] * len(calls)  # one error object for the whole batch

    by_id = {
        answer["id"]: answer for answer in answers if isinstance(answer, dict) and isinstance(answer.get("id"), int)
    }
    if by_id.keys() != set(range(len(calls))):
        limits = [error for answer in answers if isinstance(error := _find_error(answer), RateLimited)]
        if limits:
            raise limits[0]
        raise Retry(Reason.RPC_ERROR, "the batch response is incomplete", answers=len(answers), calls=len(calls))
    return [by_id[number] for number in range(len(calls))]


def _read_result(call: Call, answer: Any) -> Any:
    error = _find_error(answer)
    if error is not None:
        error.details.setdefault("method", call.method)
        raise error
    if not isinstance(answer, dict) or "result" not in answer:
        raise Retry(Reason.RPC_ERROR, "the response is not JSON-RPC", method=call.method, answer=repr(answer)[:80])
    return call.parse(answer["result"])


def _find_error(answer: Any) -> ZarathustraError | None:
    error = answer.get("error") if isinstance(answer, dict) else None
    return build_error(error) if error else None


def build_error(error: Any) -> ZarathustraError:
    """Convert a JSON-RPC `error` object into an exception: a revert, a rate limit, a timeout or `Refused`."""
    details = error if isinstance(error, dict) else {"message": error}
    message, code = str(details.get("message"))[:MAX_MESSAGE_LENGTH], details.get("code")
    code = code if isinstance(code, int | str) else None  # lists and dicts are not hashable
    if code in {REVERT_CODE, VM_ERROR_CODE} or _REVERT_WORD.search(message):
        return CallReverted(message, _read_revert_data(details.get("data")))
    if code == PRUNED_CODE:
        return HistoryPruned(f"the node has pruned old blocks: {message}", code=code)
    if code == TOO_MANY_REQUESTS or (_RATE_WORDS.search(message) and not _CALL_WORDS.search(message)):
        return RateLimited(message, None, code=code)
    if _TIMEOUT_WORDS.search(message):
        return Retry(Reason.RPC_TIMEOUT, message, code=code)
    return Refused(message, code=code)


def _read_revert_data(data: Any) -> bytes:
    """Extract the revert data from an error, or b"". Hardhat nests it, and Nethermind prefixes it with text."""
    if isinstance(data, dict):
        data = data.get("data")
    found = _HEX.search(data) if isinstance(data, str) else None
    return bytes.fromhex(found.group()[2:]) if found else b""
