"""HTTP client of the evaluator service. Performers and validators use it and never run untrusted models themselves."""

import asyncio
import re
import socket
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, replace

import aiohttp

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.operator.priority import get_priority
from zarathustra.wire.evaluator import (
    MAX_RESULT_BYTES,
    PRIORITY_HEADER,
    SLOTS_HEADER,
    WORKERS_HEADER,
    EvaluateRequest,
    EvaluateResult,
    decode_result,
    encode_request_pieces,
)

CHUNK_BYTES = 1 << 18
MAX_WAIT_SECONDS = 60  # cap on Retry-After; waiting longer would miss the attempt
_NUMBER = re.compile("[0-9]{1,6}")
DEFAULT_TIMEOUT_SECONDS = 1800.0  # a full queue in which every evaluation takes its whole time limit
# The connection is idle during an evaluation. TCP keepalive detects a dead evaluator host within 25 s.
KEEPALIVE = {"TCP_KEEPIDLE": 10, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}


@dataclass(frozen=True)
class Reply:
    """An evaluator's HTTP response."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    def require_body(self) -> bytes:
        """Return the body of a successful response, or raise the Retry or Invalid that an error response describes."""
        if self.status != 200:
            raise _to_error(self)
        return self.body


class EvaluatorClient:
    """A client of one evaluator service at `unix:/path` or `tcp:host:port`. Use as an async context manager."""

    def __init__(self, address: str, *, timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS) -> None:
        self._base, self._socket_path = _parse_address(address)
        self._timeout = aiohttp.ClientTimeout(total=timeout_seconds, connect=5)
        self._session: aiohttp.ClientSession | None = None
        self.workers = 2  # concurrent requests per priority, until the service reports its capacity

    async def __aenter__(self) -> "EvaluatorClient":
        connector = (
            aiohttp.UnixConnector(path=self._socket_path)
            if self._socket_path
            else aiohttp.TCPConnector(use_dns_cache=False, socket_factory=_open_socket)  # pods change addresses
        )
        self._session = aiohttp.ClientSession(connector=connector, timeout=self._timeout)
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._session is not None:
            await self._session.close()

    async def evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        """Request one evaluation from the evaluator service.

        Raises Retry(EVALUATOR_BUSY) if its queue is full, Retry(EVALUATOR_UNREACHABLE) if it does not respond, Retry
        with the service's reason if it cannot evaluate now, and Invalid if it rejects the request. Cancelling the call
        closes the connection, which stops the evaluation unless another client is waiting for it.
        """
        if self._session is None:
            raise RuntimeError("use the client as an async context manager")
        # An empty list would mean an earlier release.
        request = replace(request, formats=request.formats or OPT_IN_FORMATS)
        url, body = self._base + "/evaluate", encode_request_pieces(request)
        headers = {PRIORITY_HEADER: str(get_priority().value)}
        try:
            reply = await post(self._session, url, body, headers=headers)
        except Retry as error:
            if not _is_dropped(error.__cause__):
                raise
            reply = await post(self._session, url, body, headers=headers)  # another replica may answer
        workers = _parse_number(reply, WORKERS_HEADER, default=self.workers)  # earlier releases do not report slots
        self.workers = max(1, _parse_number(reply, SLOTS_HEADER, default=workers))
        return decode_result(reply.require_body())

    async def probe(self) -> None:
        """Check that the evaluator service is ready. Raises Retry(EVALUATOR_UNREACHABLE)."""
        await self._get("/readyz")

    async def fetch_engines(self) -> frozenset[str]:
        """Return the engines that the evaluator service supports. Raises Retry(EVALUATOR_UNREACHABLE)."""
        return frozenset((await self._get("/engines")).decode().split())

    async def _get(self, path: str) -> bytes:
        if self._session is None:
            raise RuntimeError("use the client as an async context manager")
        try:
            async with self._session.get(self._base + path) as response:
                if response.status == 200:
                    return await _read_capped(response, MAX_RESULT_BYTES)
                answer = f"status {response.status}"
        except (aiohttp.ClientError, asyncio.TimeoutError, OSError) as error:  # noqa: UP041  (aiohttp raises its own)
            answer = type(error).__name__
        raise Retry(Reason.EVALUATOR_UNREACHABLE, "ask evaluator", path=path, answer=answer)


async def post(
    session: aiohttp.ClientSession,
    url: str,
    body: Sequence[bytes] = (),
    *,
    headers: Mapping[str, str] | None = None,
    max_bytes: int = MAX_RESULT_BYTES,
) -> Reply:
    """Post a body, given in pieces, to an evaluator. Raises Retry(EVALUATOR_UNREACHABLE)."""
    headers = {**(headers or {}), "Content-Length": str(sum(map(len, body)))}
    try:
        async with session.post(url, data=_send_pieces(body), headers=headers) as response:
            return Reply(response.status, response.headers, await _read_capped(response, max_bytes))
    except (aiohttp.ClientError, OSError) as error:  # TimeoutError is an OSError
        raise Retry(Reason.EVALUATOR_UNREACHABLE, "ask evaluator", error=type(error).__name__) from error


def _is_dropped(error: BaseException | None) -> bool:
    """Whether an established connection broke."""
    is_broken = isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ClientOSError | ConnectionResetError)
    return is_broken and not isinstance(error, aiohttp.ClientConnectorError)


def _open_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    opened = socket.socket(*address[:3])
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name in KEEPALIVE.keys() & vars(socket):  # not every system has them
        opened.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), KEEPALIVE[name])
    return opened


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


async def _read_capped(response: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    body = bytearray()
    while chunk := await response.content.readany():
        body += chunk
        if len(body) > max_bytes:
            raise Retry(Reason.EVALUATOR_UNREACHABLE, "evaluator's response is too long")
    return bytes(body)


def _to_error(response: Reply) -> Retry | Invalid:
    code = response.headers.get("X-Reason", "")
    try:
        reason = Reason.from_code(code)
    except KeyError:
        return Retry(Reason.EVALUATOR_UNREACHABLE, "unexpected response from the evaluator", status=response.status)
    if response.status in (408, 503):
        return Retry(reason, "evaluator cannot evaluate now", **_parse_retry_after(response))
    return Invalid(reason, "evaluator rejected the request", status=response.status)


def _parse_retry_after(response: Reply) -> dict[str, int]:
    """Return the Retry-After header as error details, capped at MAX_WAIT_SECONDS. Empty unless it is an integer."""
    seconds = _parse_number(response, "Retry-After", default=-1)
    return {} if seconds < 0 else {"retry_after_seconds": min(seconds, MAX_WAIT_SECONDS)}


def _parse_number(response: Reply, header: str, *, default: int) -> int:
    text = response.headers.get(header, "")
    return int(text) if _NUMBER.fullmatch(text) else default
