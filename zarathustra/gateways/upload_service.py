"""Client of a shared upload service, which takes models and released test sets for operators without a gateway.

Somebody else chooses its address, and the request leaves from the user's machine, so only public addresses are allowed
(an SSRF guard). The exception is a network whose nodes are all on this machine. Every connection is checked after name
resolution, redirects are not followed, and every request has a deadline.
"""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, Unpack

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import IpNetwork
from zarathustra.core.types import Cid, ProjectId
from zarathustra.gateways.uploads import (
    ANSWER_SECONDS,
    FORMATS_PATH,
    FREE_BYTES,
    LAG_ATTEMPTS,
    LAG_SECONDS,
    name_refusal,
    parse_answer,
    parse_formats,
)
from zarathustra.runtime.uploads.sender import (
    MAX_RESPONSE_BYTES,
    PROXY_LIMIT,
    STALL_SECONDS,
    compute_body_seconds,
    is_blocked_by_proxy,
    is_proxy_limit,
    upload_blocks,
)
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.http_client import AddressGuard, HttpClient, HttpError, Options, Response, Timeouts


@dataclass(frozen=True)
class UploadService:
    """Client of the upload service for one project. All methods raise Retry(DROP_BOX_FAILED) on failure."""

    address: str
    project_id: ProjectId
    may_be_local: bool
    answer_seconds: float = ANSWER_SECONDS
    networks: Sequence[IpNetwork] = ()  # private address ranges that are allowed too

    async def probe(self, length: int, *, is_metered: bool = True) -> None:
        """Check that the service, and any proxy in front of it, would accept a file of `length` bytes now."""
        async with self._connect() as http:
            with _as_service_failure():
                if length > FREE_BYTES and await is_blocked_by_proxy(partial(self._send, http, "POST"), length):
                    raise self._build_proxy_error()
            query = {"bytes": str(length if is_metered else 0)}
            self._parse(await self._send(http, "GET", f"/v1/projects/{self.project_id}", query=query))

    async def fetch_formats(self) -> list[object]:
        """Return the formats that the service lists."""
        async with self._connect() as http:
            formats = parse_formats(await self._send(http, "GET", FORMATS_PATH))
        if formats is None:
            raise Retry(Reason.DROP_BOX_FAILED, "the upload service did not list its formats", address=self.address)
        return formats

    async def put(self, parameters: bytes, cid: Cid, *, salt: bytes = b"") -> None:
        """Upload a model, and check that the service computes the same CID. Idempotent.

        The `salt` proves that it is the uploader's turn, which exempts the upload from shared quotas.
        """
        proof = {"cid": cid, "salt": f"0x{salt.hex()}"} if salt else {}
        _validate_cid(await self._upload("submissions", parameters, proof), cid)

    async def put_test_set(self, test_set: bytes) -> None:
        """Upload a competition's test set, which the service then pins, and check its CID. Idempotent.

        The service accepts the file once it may be released.
        """
        for attempts_left in reversed(range(LAG_ATTEMPTS)):
            try:
                answer = await self._upload("test-set", test_set, {})
            except Retry as error:
                if error.details.get("answer") != Reason.WRONG_PHASE.code or not attempts_left:
                    raise
                await asyncio.sleep(LAG_SECONDS)  # the service's node is behind ours
            else:
                _validate_cid(answer, compute_cid(test_set))
                return

    def _connect(self) -> HttpClient:
        timeouts = Timeouts(total=self.answer_seconds, stall=STALL_SECONDS)
        return HttpClient(timeouts, guard=AddressGuard(self.may_be_local, self.networks))

    async def _upload(self, route: str, content: bytes, query: dict[str, str]) -> dict[str, Any]:
        path, seconds = (
            f"/v1/projects/{self.project_id}/{route}",
            self.answer_seconds + compute_body_seconds(len(content)),
        )
        async with self._connect() as http:
            post = partial(self._send, http, "POST")
            with _as_service_failure():
                response = await upload_blocks(post, path, content, query=query)
            return self._parse(response or await post(path, body=content, query=query, seconds=seconds))

    async def _send(self, http: HttpClient, method: str, path: str, **options: Unpack[Options]) -> Response:
        url = self.address.partition("?")[0].rstrip("/") + path
        try:
            return await http.request(method, url, max_bytes=MAX_RESPONSE_BYTES, **options)
        except HttpError as error:
            facts = {"address": self.address, "cause": error.cause}
            raise Retry(Reason.DROP_BOX_FAILED, "the upload service failed", **facts) from error

    def _parse(self, response: Response) -> dict[str, Any]:
        if is_proxy_limit(response):
            raise self._build_proxy_error()
        if (answer := parse_answer(response)) is None:
            facts = {"address": self.address, "status": response.status, "answer": name_refusal(response)}
            raise Retry(Reason.DROP_BOX_FAILED, "the upload service rejected the request", **facts)
        return answer

    def _build_proxy_error(self) -> Retry:
        why = "a proxy in front of the upload service rejects files this large: tell whoever published the project"
        return Retry(Reason.DROP_BOX_FAILED, why, address=self.address, answer=PROXY_LIMIT)


@contextmanager
def _as_service_failure() -> Iterator[None]:
    try:
        yield
    except Retry as error:
        raise Retry(Reason.DROP_BOX_FAILED, error.message, **error.details) from error


def _validate_cid(answer: dict[str, Any], cid: Cid) -> None:
    if answer.get("cid") != cid:
        raise Retry(Reason.DROP_BOX_FAILED, "the upload service computed a different CID", expected=cid)
