"""Client of a shared upload service, which takes models and released test sets for operators without a gateway.

Somebody else chooses its address, and the request leaves from the user's machine, so only public addresses are allowed
(an SSRF guard). The exception is a network whose nodes are all on this machine. Every connection is checked after name
resolution, redirects are not followed, and every request has a deadline.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import aiohttp
from yarl import URL

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import IpNetwork
from zarathustra.core.types import Cid, ProjectId
from zarathustra.formats.strict_json import parse_object
from zarathustra.runtime.web.connector import build_guarded_connector
from zarathustra.store.fetch import read_bounded
from zarathustra.store.unixfs import compute_cid

ANSWER_SECONDS: Final = 60.0  # timeout, in addition to the time for sending the body
BYTES_PER_SECOND: Final = 1 << 18  # the service aborts slower uploads
KNOCK_SECONDS: Final = 10.0
FREE_BYTES: Final = 1_000_000  # proxies accept bodies of this size; it is about nginx's default limit
CONTENT_TOO_LARGE: Final = 413
MAX_ANSWER_BYTES: Final = 4_096
MAX_CAUSE: Final = 200
LAG_ATTEMPTS: Final = 10
LAG_SECONDS: Final = 3.0


@dataclass(frozen=True)
class UploadService:
    """Client of the upload service for one project. All methods raise Retry(DROP_BOX_FAILED) on failure."""

    address: str
    project_id: ProjectId
    may_be_local: bool
    answer_seconds: float = ANSWER_SECONDS
    networks: Sequence[IpNetwork] = ()  # private address ranges that are allowed too

    async def probe(self, length: int) -> None:
        """Check that the service, and any proxy in front of it, would accept a file of `length` bytes now."""
        if length > FREE_BYTES:
            await self._probe_proxy(length)
        await self._request("GET", query=f"bytes={length}")

    async def _probe_proxy(self, length: int) -> None:
        """Detect a proxy's body size limit: send the headers with `Expect: 100-continue`, and abort before the body."""

        async def abort_upload() -> AsyncIterator[bytes]:
            raise ConnectionError
            yield b""

        headers = {"Content-Length": str(length)}
        with suppress(aiohttp.ClientError, TimeoutError, ValueError):
            async with (
                aiohttp.ClientSession(
                    connector=build_guarded_connector(may_be_local=self.may_be_local, networks=self.networks),
                    timeout=aiohttp.ClientTimeout(total=min(KNOCK_SECONDS, self.answer_seconds)),
                ) as session,
                session.post(
                    self._build_url("submissions"),
                    data=abort_upload(),
                    headers=headers,
                    expect100=True,
                    allow_redirects=False,
                ) as response,
            ):
                if response.status == CONTENT_TOO_LARGE:
                    reason = "a proxy in front of the upload service rejects files this large: tell the project's owner"
                    raise Retry(Reason.DROP_BOX_FAILED, reason, address=self.address, length=length)

    async def put(self, parameters: bytes, cid: Cid, *, salt: bytes = b"") -> None:
        """Upload a model, and check that the service computes the same CID. Idempotent.

        In a competition, the `salt` proves that the uploader is the contributor whose claim is next, which exempts the
        upload from shared quotas.
        """
        proof = f"cid={cid}&salt=0x{salt.hex()}" if salt else ""
        _validate_cid(await self._request("POST", "submissions", body=parameters, query=proof), cid)

    async def put_test_set(self, test_set: bytes) -> None:
        """Upload a competition's test set, which the service then pins, and check its CID. Idempotent.

        The service accepts the file once it may be released. A service of 0.3.0 accepts it only after the release.
        """
        for attempts_left in reversed(range(LAG_ATTEMPTS)):
            try:
                answer = await self._request("POST", "test-set", body=test_set)
            except Retry as error:
                if error.details.get("answer") != Reason.WRONG_PHASE.code or not attempts_left:
                    raise
                await asyncio.sleep(LAG_SECONDS)  # the service's node is behind ours
            else:
                _validate_cid(answer, compute_cid(test_set))
                return

    def _build_url(self, *path: str) -> URL:
        return URL(self.address).joinpath("v1", "projects", str(self.project_id), *path).with_query("")

    async def _request(self, method: str, *path: str, body: bytes = b"", query: str = "") -> dict[str, Any]:
        timeout = aiohttp.ClientTimeout(total=self.answer_seconds + len(body) / BYTES_PER_SECOND)
        connector = build_guarded_connector(may_be_local=self.may_be_local, networks=self.networks)
        try:
            url = self._build_url(*path).with_query(query)
            async with (
                aiohttp.ClientSession(connector=connector, timeout=timeout, auto_decompress=False) as session,
                session.request(method, url, data=body, allow_redirects=False) as response,
            ):
                content = await read_bounded(response, MAX_ANSWER_BYTES)
            is_error_page = not response.ok and "json" not in response.content_type  # a proxy's error page
            answer = {} if is_error_page else parse_object(content, max_bytes=MAX_ANSWER_BYTES)
        except (aiohttp.ClientError, TimeoutError, ValueError, Invalid) as error:
            cause = ascii(str(error))[:MAX_CAUSE]  # an untrusted server may have written it, and a terminal shows it
            raise Retry(
                Reason.DROP_BOX_FAILED, "the upload service failed", address=self.address, cause=cause
            ) from error
        if response.status not in (200, 201):
            facts = {"address": self.address, "status": response.status, "answer": _find_known_reason(answer)}
            raise Retry(Reason.DROP_BOX_FAILED, "the upload service rejected the request", **facts)
        return answer


def _validate_cid(answer: dict[str, Any], cid: Cid) -> None:
    if answer.get("cid") != cid:
        raise Retry(Reason.DROP_BOX_FAILED, "the upload service computed a different CID", expected=cid)


def _find_known_reason(answer: dict[str, Any]) -> str:
    """Return the known reason code in an error response. Other text from an untrusted server is never displayed."""
    try:
        return Reason.from_code(str(answer.get("reason"))).code
    except KeyError:
        return "unknown"
