"""HTTP client of the evaluator service. Performers and validators use it and never run untrusted models themselves."""

import re
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from urllib.parse import urlencode

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.time_limits import compute_time_factor
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.operator.priority import get_priority
from zarathustra.system.http_client import HttpClient, HttpError, Options, Response, Timeouts
from zarathustra.system.retry_after import parse_retry_after
from zarathustra.wire.evaluator import (
    CACHED_EVALUATE_PATH,
    CACHED_FILES_PATH,
    FORMATS_HEADER,
    MAX_RESULT_BYTES,
    PRIORITY_HEADER,
    SLOTS_HEADER,
    EvaluateRequest,
    EvaluateResult,
    decode_result,
    encode_request_pieces,
)

CHUNK_BYTES = 1 << 18
MAX_WAIT_SECONDS = 60  # cap on Retry-After; waiting longer would miss the attempt
_NUMBER = re.compile("[0-9]{1,6}")
DEFAULT_TIMEOUT_SECONDS = 1800.0  # the time limits of two standard models; it grows with a project's budget


class Reply(Response):
    """An evaluator's HTTP response."""

    def require_body(self) -> bytes:
        """Return the body of a successful response, or raise the Retry or Invalid that an error response describes."""
        if self.status != 200:
            raise _to_error(self)
        return self.body


class EvaluatorClient:
    """A client of one evaluator service at `unix:/path` or `tcp:host:port`. Use as an async context manager."""

    def __init__(self, address: str, *, timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS) -> None:
        self._base, socket_path = _parse_address(address)
        self._http = HttpClient(Timeouts(total=timeout_seconds, connect=5), guard=None, socket_path=socket_path)
        self._timeout_seconds = timeout_seconds
        self.workers = 2  # concurrent requests per priority, until the service reports its capacity

    async def __aenter__(self) -> "EvaluatorClient":
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.__aexit__()

    async def evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        """Request one evaluation from the evaluator service.

        Raises Retry(EVALUATOR_BUSY) if its queue is full, Retry(EVALUATOR_UNREACHABLE) if it does not respond, Retry
        with the service's reason if it cannot evaluate now, and Invalid if it rejects the request. Cancelling the call
        closes the connection, which stops the evaluation unless another client is waiting for it.
        """
        return _read_result(request, await self._send("/evaluate", request))

    async def find_cached(self, files: Mapping[str, Cid]) -> Mapping[str, Cid] | None:
        """Return those of a request's files, by field, that the service has cached. None if the request fails."""
        url = self._base + CACHED_FILES_PATH
        try:
            response = await self._http.request("GET", url, query=files, max_bytes=MAX_RESULT_BYTES)
        except HttpError:
            return None  # the evaluation itself will report an outage
        names = response.body.split()
        return {name: cid for name, cid in files.items() if name.encode() in names} if response.is_success else None

    async def evaluate_cached(self, request: EvaluateRequest, omitted: Mapping[str, Cid]) -> EvaluateResult:
        """Like `evaluate`, but the service takes the `omitted` fields from its cache, and caches the other files.

        Raises Retry(NOT_FOUND) if the replica that responds lacks one of those files.
        """
        return _read_result(request, await self._send(f"{CACHED_EVALUATE_PATH}?{urlencode(omitted)}", request))

    async def _send(self, path: str, request: EvaluateRequest) -> Reply:
        request = replace(request, formats=request.formats or KNOWN_FORMATS)
        url, body = self._base + path, encode_request_pieces(request)
        headers = {PRIORITY_HEADER: str(get_priority().value)}
        seconds = self._timeout_seconds * compute_time_factor(request.architecture)
        try:
            reply = await post(self._http, url, body, headers=headers, seconds=seconds)
        except Retry as error:
            if not (isinstance(error.__cause__, HttpError) and error.__cause__.is_dropped):
                raise
            reply = await post(self._http, url, body, headers=headers, seconds=seconds)  # another replica may answer
        self.workers = max(1, _parse_number(reply, SLOTS_HEADER, default=self.workers))
        return reply

    async def probe(self) -> None:
        """Check that the evaluator service is ready. Raises Retry(EVALUATOR_UNREACHABLE)."""
        await self._get("/readyz")

    async def fetch_engines(self) -> frozenset[str]:
        """Return the engines that the evaluator service supports. Raises Retry(EVALUATOR_UNREACHABLE)."""
        return frozenset((await self._get("/engines")).decode().split())

    async def fetch_bases(self) -> frozenset[str]:
        """Return the names of the base models that the service can use. Raises Retry(EVALUATOR_UNREACHABLE)."""
        return frozenset((await self._get("/bases")).decode().split())

    async def fetch_max_tflop(self) -> int:
        """Return the most work that the service spends on one adapter. Raises Retry(EVALUATOR_UNREACHABLE)."""
        return int(await self._get("/max-tflop"))

    async def _get(self, path: str) -> bytes:
        try:
            response = await self._http.request("GET", self._base + path, max_bytes=MAX_RESULT_BYTES)
        except HttpError as error:
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "ask evaluator", path=path, answer=str(error)) from error
        if response.status != 200:
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "ask evaluator", path=path, answer=f"status {response.status}")
        return response.body


def _read_result(request: EvaluateRequest, reply: Reply) -> EvaluateResult:
    result = decode_result(reply.require_body())
    if result.code is Code.EVALUATOR_FAILED:
        _require_formats(request, reply)
    return result


def _require_formats(request: EvaluateRequest, reply: Reply) -> None:
    """Raise Retry(BAD_FORMAT) if the service is too old for a project, because it then blames the owner's files."""
    known = reply.headers.get(FORMATS_HEADER, "").split(",")
    used = list_used_formats(request.architecture, request.evaluator)
    if missing := [name for name in used if name not in known]:
        raise Retry(Reason.BAD_FORMAT, f"the evaluator service lacks {', '.join(missing)}: upgrade it")


async def post(
    http: HttpClient,
    url: str,
    body: Sequence[bytes] = (),
    *,
    headers: Mapping[str, str] | None = None,
    max_bytes: int = MAX_RESULT_BYTES,
    seconds: float = 0.0,
) -> Reply:
    """Post a body, given in pieces, to an evaluator, within `seconds` or the client's own limit.

    Raises Retry(EVALUATOR_UNREACHABLE).
    """
    options = Options(headers={**(headers or {}), "Content-Length": str(sum(map(len, body)))}, body=_send_pieces(body))
    if seconds:
        options["seconds"] = seconds
    try:
        response = await http.request("POST", url, max_bytes=max_bytes, **options)
    except HttpError as error:
        message = "evaluator's response is too long" if error.is_too_large else "ask evaluator"
        raise Retry(Reason.EVALUATOR_UNREACHABLE, message, error=str(error)) from error
    return Reply(response.status, response.body, response.headers)


async def _send_pieces(pieces: Sequence[bytes]) -> AsyncIterator[bytes]:
    """Yield a request body in small chunks, because the transport copies whatever the socket cannot take at once."""
    for piece in pieces:
        for start in range(0, len(piece), CHUNK_BYTES):
            yield piece[start : start + CHUNK_BYTES]


def _parse_address(address: str) -> tuple[str, str]:
    """Parse an evaluator address into a base URL and a Unix socket path, which is empty for TCP."""
    scheme, _, rest = address.partition(":")
    if scheme == "unix" and rest.startswith("/"):
        return "http://evaluator", rest
    if scheme == "tcp" and rest:
        return f"http://{rest}", ""
    raise Invalid(Reason.BAD_SETTING, "evaluator address is neither unix:/path nor tcp:host:port", address=address)


def _to_error(response: Reply) -> Retry | Invalid:
    code = response.headers.get("X-Reason", "")
    try:
        reason = Reason.from_code(code)
    except KeyError:
        return Retry(Reason.EVALUATOR_UNREACHABLE, "unexpected response from the evaluator", status=response.status)
    if response.status in (408, 503):
        return Retry(reason, "evaluator cannot evaluate now", **_describe_wait(response))
    return Invalid(reason, "evaluator rejected the request", status=response.status)


def _describe_wait(response: Reply) -> dict[str, float]:
    """Return the Retry-After header as error details, capped at MAX_WAIT_SECONDS."""
    seconds = parse_retry_after(response.headers)
    return {} if seconds is None else {"retry_after_seconds": min(seconds, MAX_WAIT_SECONDS)}


def _parse_number(response: Reply, header: str, *, default: int) -> int:
    text = response.headers.get(header, "")
    return int(text) if _NUMBER.fullmatch(text) else default
