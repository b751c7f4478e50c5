"""Client for the IPFS Pinning Service API 1.0, which keeps a model available while the contributor's node is off.

The API does not accept uploads: the service copies each file from the node that has it. The service learns the CID, so
it is called only after the commit.
"""

import asyncio
import json
import os
from contextlib import suppress
from dataclasses import dataclass
from http.client import responses
from pathlib import Path
from typing import Any, Final, Unpack

from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.files.user_files import read_text
from zarathustra.formats.strict_json import parse_object
from zarathustra.runtime.settings import Secret
from zarathustra.sdk.network.pinning_hints import connect_to, fetch_origins
from zarathustra.system.http_client import (
    JSON_HEADERS,
    HttpClient,
    HttpError,
    Options,
    Response,
    Timeouts,
)

URL_VARIABLE: Final = "ZARATHUSTRA_PINNING_URL"
TOKEN_VARIABLE: Final = "ZARATHUSTRA_PINNING_TOKEN_FILE"  # noqa: S105  (a variable's name)
COPY_SECONDS: Final = 300.0  # enough for 256 MiB over a home connection; the reveal period is longer
POLL_SECONDS: Final = 1.0  # doubles after each request
MAX_POLL_SECONDS: Final = 8.0  # some services allow only 30 requests a minute
PASSING: Final = frozenset({429, 500, 502, 503, 504})  # a failed status request does not stop the copy
MAX_ANSWER_BYTES: Final = 1 << 18
MAX_TOKEN_BYTES: Final = 1 << 14
MIN_TOKEN_LENGTH: Final = 20  # a shorter one is a placeholder, and may be an ordinary word
MAX_REASON_LENGTH: Final = 300


@dataclass(frozen=True)
class PinningService:
    """An account at a pinning service. `url` is the provider's API endpoint.

    `ipfs_api_url` is the user's own IPFS node, which has the files. If it is set, the node and the service are given
    each other's addresses.
    """

    url: str
    token: Secret
    copy_seconds: float = COPY_SECONDS
    poll_seconds: float = POLL_SECONDS
    ipfs_api_url: str = ""

    async def pin(self, cid: Cid) -> None:
        """Pin a file, and wait until the service has copied all of it. Idempotent. Raises Retry(PINNING_FAILED)."""
        try:
            async with (
                asyncio.timeout(self.copy_seconds),
                HttpClient(Timeouts(), guard=None, decompresses=True) as http,
            ):
                state = await self._find_or_request_pin(http, cid)
                if self.ipfs_api_url:
                    await connect_to(self.ipfs_api_url, state.get("delegates"))
                delays = Backoff(self.poll_seconds, MAX_POLL_SECONDS).delays()
                while state["status"] in ("queued", "pinning"):
                    await asyncio.sleep(next(delays))
                    with suppress(HttpError):
                        response = await self._request(http, "GET", f"pins/{state['requestid']}")
                        state = state if response.status in PASSING else self._parse(response)
        except (HttpError, TimeoutError, LookupError, TypeError, ValueError, Invalid) as error:
            cause = str(error) if isinstance(error, HttpError) else type(error).__name__
            raise Retry(Reason.PINNING_FAILED, "cannot pin the file", url=self.url, cause=cause) from error
        if state["status"] != "pinned":
            details = {
                "url": self.url,
                "cid": cid,
                "cause": self._sanitize_error_text(state.get("info") or state["status"]),
            }
            raise Retry(Reason.PINNING_FAILED, "the service could not copy the file", **details)

    async def _find_or_request_pin(self, http: HttpClient, cid: Cid) -> dict[str, Any]:
        query = {"cid": cid, "status": "queued,pinning,pinned"}
        known = self._parse(await self._request(http, "GET", "pins", query=query))["results"]
        if known:
            found: dict[str, Any] = known[0]
            return found
        origins = await fetch_origins(self.ipfs_api_url) if self.ipfs_api_url else []
        pin = {"cid": cid, "origins": origins} if origins else {"cid": cid}
        return self._parse(await self._request(http, "POST", "pins", body=json.dumps(pin).encode()))

    async def _request(self, http: HttpClient, method: str, path: str, **options: Unpack[Options]) -> Response:
        options["headers"] = {
            "Authorization": f"Bearer {self.token.reveal()}",
            **(JSON_HEADERS if "body" in options else {}),
        }
        return await http.request(method, f"{self.url.rstrip('/')}/{path}", max_bytes=MAX_ANSWER_BYTES, **options)

    def _parse(self, response: Response) -> dict[str, Any]:
        if not response.is_success:
            cause = self._sanitize_error_text(_parse_error_body(response.body) or responses.get(response.status, ""))
            details = {"url": self.url, "status": response.status, "cause": cause}
            raise Retry(Reason.PINNING_FAILED, "the service refused to pin the file", **details)
        return parse_object(response.body, max_bytes=MAX_ANSWER_BYTES)

    def _sanitize_error_text(self, reason: object) -> str:
        """Shorten a pinning service's error text for display, and redact the API token, which some services echo."""
        text = ": ".join(map(str, reason.values())) if isinstance(reason, dict) else str(reason)
        if len(token := self.token.reveal()) >= MIN_TOKEN_LENGTH:
            text = text.replace(token, "***")
        return " ".join(text.split())[:MAX_REASON_LENGTH]


def _parse_error_body(body: bytes) -> object:
    """Extract the error from a pinning service's response: its `error` field, or else the body unless that is HTML."""
    try:
        document = parse_object(body, max_bytes=MAX_ANSWER_BYTES)
    except Invalid:
        return "" if body.lstrip().startswith(b"<") else body.decode(errors="replace")
    return document.get("error") or document


def find_pinning_service(ipfs_api_url: str = "") -> PinningService | None:
    """Return the IPFS pinning service that environment variables configure, or None.

    `ipfs_api_url` is the user's own IPFS node, from which the service copies files. Raises Invalid(BAD_SETTING) if the
    service's API token is missing.
    """
    url, token_file = os.environ.get(URL_VARIABLE), os.environ.get(TOKEN_VARIABLE)
    if not url:
        return None
    if not token_file:
        raise Invalid(Reason.BAD_SETTING, f"{URL_VARIABLE} is set, and {TOKEN_VARIABLE} is not")
    token = Secret(read_text(Path(token_file), max_bytes=MAX_TOKEN_BYTES).strip())
    return PinningService(url, token, ipfs_api_url=ipfs_api_url)
