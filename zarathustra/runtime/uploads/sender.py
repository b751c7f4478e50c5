"""The client's side of uploads: sends the blocks that a server lacks, and resumes after a broken connection."""

import asyncio
import os
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import Final, Protocol, Unpack

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import parse_object
from zarathustra.runtime.uploads.manifest import (
    BLOCK_SECONDS,
    BLOCKS_SUFFIX,
    PROBE_PATH,
    UPLOADS_PATH,
    Manifest,
    compute_manifest,
)
from zarathustra.store.unixfs import CHUNK_BYTES
from zarathustra.system.http_client import RETRY_BACKOFF, TRANSIENT_STATUSES, Options, Response
from zarathustra.telemetry.progress import Transfer, track_transfer

MAX_RESPONSE_BYTES: Final = 16_384  # enough to list every block of the largest file
STALL_SECONDS: Final = 120.0
OUTAGE_SECONDS: Final = 600.0  # without a block getting through; a later call still resumes
MAX_PARALLEL: Final = 16
BATCH_SECONDS: Final = 4.0  # parallel blocks hide latency, but would all time out on a slow link
MAX_COPIES: Final = 3  # stops a server from asking for the same blocks forever
NO_ROUTE: Final = frozenset({HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED})
CONTENT_TOO_LARGE: Final = 413
# Values of `answer` in an error's details.
PROXY_LIMIT: Final = "proxy_body_limit"
TOO_OLD: Final = "release_too_old"


class Post(Protocol):
    """Sends one POST request to a path of the server. Raises Retry if no response arrives."""

    def __call__(self, path: str, /, **options: Unpack[Options]) -> Awaitable[Response]: ...


async def upload_blocks(post: Post, path: str, content: bytes, **options: Unpack[Options]) -> Response | None:
    """Upload a file to a route, and return the route's response or the server's refusal. Raises Retry.

    Returns None if the caller must send the file whole, because it is a single block.
    """
    if len(content) <= CHUNK_BYTES:
        return None
    manifest = await asyncio.to_thread(compute_manifest, content)
    options |= {"body": manifest.encode(), "seconds": BLOCK_SECONDS}
    announce = partial(post, path + BLOCKS_SUFFIX, **options)
    response = await announce()
    if response.status in NO_ROUTE and not (probe := await send_probe(post, 0)).is_success:
        return probe
    if response.status != HTTPStatus.ACCEPTED:
        return response
    with track_transfer("Uploading", len(content)) as transfer:
        return await _Sender(post, content, manifest, transfer).run(announce, response)


def compute_body_seconds(length: int) -> float:
    """Return the time to allow for a request's body, which is at most one block of a file of `length` bytes."""
    return STALL_SECONDS * min(length / CHUNK_BYTES, 1)


async def is_blocked_by_proxy(post: Post, length: int) -> bool:
    """Return whether a proxy's limit on request bodies would stop a file of `length` bytes. Raises Retry."""
    return is_proxy_limit(await send_probe(post, min(length, CHUNK_BYTES)))


async def send_probe(post: Post, length: int) -> Response:
    """Send random bytes, which the server discards. Raises Retry if it takes no blocks at all."""
    response = await post(PROBE_PATH, body=os.urandom(length), seconds=STALL_SECONDS)
    if response.status in NO_ROUTE:
        why = f"the server is too old, or its proxy does not forward {UPLOADS_PATH}: ask its operator to upgrade it"
        raise Retry(Reason.UNAVAILABLE, why, answer=TOO_OLD)
    return response


def is_proxy_limit(response: Response) -> bool:
    """Return whether a proxy has refused a request for its size."""
    return response.status == CONTENT_TOO_LARGE and _is_from_proxy(response)


def _is_from_proxy(error: Response) -> bool:
    return b'"reason"' not in error.body


def _is_outage(response: Response) -> bool:
    is_cut = response.status == HTTPStatus.REQUEST_TIMEOUT
    return is_cut or (response.status in TRANSIENT_STATUSES and _is_from_proxy(response))


class _Sender:
    """One upload that the server has admitted."""

    def __init__(self, post: Post, content: bytes, manifest: Manifest, transfer: Transfer) -> None:
        self._post = post
        self._content = content
        self._manifest = manifest
        self._transfer = transfer
        self._now = asyncio.get_running_loop().time
        self._progress_at = self._now()
        self._failures = self._sent = 0

    async def run(self, announce: Callable[[], Awaitable[Response]], response: Response) -> Response:
        """Send the blocks that `response` lists, and announce the file again, until the server gives its verdict."""
        while response.status == HTTPStatus.ACCEPTED:
            key, missing = self._parse_missing(response)
            with suppress(Retry):
                if refusal := await self._send_missing(key, missing):
                    return refusal
            response = await self._announce_again(announce)
        return response

    async def _announce_again(self, announce: Callable[[], Awaitable[Response]]) -> Response:
        while self._now() - self._progress_at < OUTAGE_SECONDS:
            await asyncio.sleep(RETRY_BACKOFF.compute_delay(self._failures))
            self._failures += 1
            with suppress(Retry):
                if not _is_outage(response := await announce()):
                    return response
        raise Retry(Reason.UNAVAILABLE, "the upload was interrupted: try again, and it resumes where it stopped")

    def _parse_missing(self, response: Response) -> tuple[str, list[int]]:
        with suppress(Invalid):
            match parse_object(response.body, max_bytes=MAX_RESPONSE_BYTES):
                case {"upload": str(key), "missing": list(listed)} if re.fullmatch("[0-9a-f]{64}", key):
                    missing = [index for index in range(self._manifest.count) if index in listed]
                    if self._sent + len(missing) > MAX_COPIES * self._manifest.count:
                        raise Retry(Reason.UNAVAILABLE, "the server keeps losing the uploaded blocks")
                    return key, missing
        raise Retry(Reason.UNAVAILABLE, "the server's list of missing blocks is malformed")

    async def _send_missing(self, key: str, missing: list[int]) -> Response | None:
        """Send blocks until one fails. Return its response if that is final."""
        self._transfer.update(self._manifest.size - sum(map(self._manifest.get_size, missing)))
        parallel = 1
        while missing:
            batch, missing, started = missing[:parallel], missing[parallel:], self._now()
            for result in await asyncio.gather(*(self._send(key, index) for index in batch), return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result
                if not result.is_success:
                    return None if result.status == HTTPStatus.NOT_FOUND or _is_outage(result) else result
            is_quick = self._now() - started < BATCH_SECONDS
            parallel = min(2 * parallel, MAX_PARALLEL) if is_quick else max(parallel // 2, 1)
        return None

    async def _send(self, key: str, index: int) -> Response:
        block = self._content[index * CHUNK_BYTES : (index + 1) * CHUNK_BYTES]
        response = await self._post(f"{UPLOADS_PATH}/{key}/{index}", body=block, seconds=BLOCK_SECONDS)
        if response.is_success:
            self._progress_at, self._failures, self._sent = self._now(), 0, self._sent + 1
            self._transfer.update(self._transfer.done + len(block))
        return response
