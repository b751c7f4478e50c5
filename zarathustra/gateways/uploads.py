"""Uploads files to operators' gateways, and checks that they hold them. `replication` chooses the gateways.

Operators may be entrants too, so the caller must not upload a test set before it can be released, nor a model before
its turn.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from http import HTTPStatus
from typing import Any, Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.strict_json import parse_object
from zarathustra.gateways.client import Response
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.replication import Replicas, Send, replicate
from zarathustra.gateways.upload_service import (
    ANSWER_SECONDS,
    BYTES_PER_SECOND,
    LAG_ATTEMPTS,
    LAG_SECONDS,
    MAX_ANSWER_BYTES,
)
from zarathustra.store.unixfs import compute_cid

FILES_PATH: Final = "/v1/files"
PUBLIC_SECONDS: Final = 30.0  # for a gateway's node to see the transaction that names a file
PUBLIC_POLL_SECONDS: Final = 0.25


class Holding(Enum):
    """A gateway's statement about one file."""

    MISSING = auto()
    PRIVATE = auto()  # stored, but not served until the chain names it
    PUBLIC = auto()


@dataclass(frozen=True)
class Upload:
    """One file, and the route of a gateway that takes it."""

    content: bytes = field(repr=False)
    cid: Cid
    path: str = FILES_PATH
    query: Mapping[str, str] = field(default_factory=dict, repr=False)  # may have a model's secret salt


class GatewayUploader:
    """Uploads to the gateways in a pool. Every method is safe to repeat, and raises Retry only if no node responds."""

    def __init__(self, pool: GatewayPool) -> None:
        self._pool = pool

    async def put_project(self, files: Sequence[bytes], *, is_competition: bool) -> Replicas:
        """Upload a project before its payment, to gateways that have room for all of it. They keep it for six hours."""
        query = {"competition": "1"} if is_competition else {}
        uploads = [Upload(file, compute_cid(file), query=query) for file in files]

        async def send(peer: Peer) -> None:
            await self._ask(peer, "GET", FILES_PATH, {"bytes": str(sum(map(len, files))), **query})
            for upload in uploads:
                await self._send(peer, upload)

        return await self._replicate(send, uploads)

    async def put(self, upload: Upload) -> Replicas:
        """Upload one file to a fresh sample of gateways."""
        return await self._replicate(lambda peer: self._send(peer, upload), [upload])

    async def probe(self, path: str, length: int) -> Replicas:
        """Return the gateways that would accept a file of `length` bytes at this route now."""

        async def send(peer: Peer) -> None:
            await self._ask(peer, "GET", path, {"bytes": str(length)})

        return await self._replicate(send, ())

    async def restore(self, uploads: Sequence[Upload], *, first: Sequence[Peer] = ()) -> Replicas:
        """Check that enough gateways serve files that the chain names, and upload them where they are missing.

        The gateways are those in `first`, and then a fresh sample. Repeated calls therefore get past holders that
        claim to have a file but withhold it from their peers.
        """

        async def send(peer: Peer) -> None:
            for upload in uploads:
                await self._restore(peer, upload)

        return await self._replicate(send, uploads, first)

    async def _replicate(self, send: Send, uploads: Sequence[Upload], first: Sequence[Peer] = ()) -> Replicas:
        directory, preferred = await self._pool.fetch_directory(), {peer.url for peer in first}
        peers = sorted(directory.shuffle_by_stake(self._pool.random), key=lambda peer: peer.url not in preferred)
        seconds = sum(len(upload.content) for upload in uploads) / BYTES_PER_SECOND
        return await replicate(self._pool.client, peers, directory.total_stake, send, transfer_seconds=seconds)

    async def _restore(self, peer: Peer, upload: Upload) -> None:
        holding = await self._fetch_holding(peer, upload)
        if holding is Holding.MISSING:
            holding = await self._send(peer, upload)
        deadline = asyncio.get_running_loop().time() + PUBLIC_SECONDS
        while holding is Holding.PRIVATE and asyncio.get_running_loop().time() < deadline:
            await asyncio.sleep(PUBLIC_POLL_SECONDS)
            holding = await self._fetch_holding(peer, upload)
        if holding is not Holding.PUBLIC:
            raise _refusal(peer, "not_served")

    async def _send(self, peer: Peer, upload: Upload) -> Holding:
        try:
            answer = await self._post(peer, upload)
        except Retry as error:
            # Our own earlier attempts may have used up the quota, and one of them may have stored the file.
            is_limited = error.details.get("answer") == Reason.TOO_MANY_REQUESTS.code
            if not is_limited or (holding := await self._fetch_holding(peer, upload)) is Holding.MISSING:
                raise
            return holding
        if answer.get("cid") != upload.cid:
            raise _refusal(peer, "wrong_cid")
        holding = await self._fetch_holding(peer, upload)
        if holding is Holding.MISSING:
            raise _refusal(peer, "not_stored")
        return holding

    async def _post(self, peer: Peer, upload: Upload) -> dict[str, Any]:
        for _ in range(LAG_ATTEMPTS - 1):
            try:
                return await self._ask(peer, "POST", upload.path, upload.query, upload.content)
            except Retry as error:
                if error.details.get("answer") != Reason.WRONG_PHASE.code:
                    raise
            await asyncio.sleep(LAG_SECONDS)  # the gateway's node is behind ours
        return await self._ask(peer, "POST", upload.path, upload.query, upload.content)

    async def _fetch_holding(self, peer: Peer, upload: Upload) -> Holding:
        response = await self._request(peer, "GET", f"{FILES_PATH}/{upload.cid}", {})
        if response.status == HTTPStatus.NOT_FOUND:
            return Holding.MISSING
        answer = _parse_answer(peer, response)
        if answer.get("bytes") != len(upload.content):
            return Holding.MISSING
        return Holding.PUBLIC if answer.get("public") is True else Holding.PRIVATE

    async def _ask(
        self, peer: Peer, method: str, path: str, query: Mapping[str, str], body: bytes | None = None
    ) -> dict[str, Any]:
        return _parse_answer(peer, await self._request(peer, method, path, query, body))

    async def _request(
        self, peer: Peer, method: str, path: str, query: Mapping[str, str], body: bytes | None = None
    ) -> Response:
        seconds = ANSWER_SECONDS + len(body or b"") / BYTES_PER_SECOND
        return await self._pool.client.request(
            peer, method, path, query=query, body=body, max_bytes=MAX_ANSWER_BYTES, seconds=seconds
        )


def build_named_upload(content: bytes) -> Upload:
    """Build the upload of a file that the chain already names, which needs no room among the unpaid uploads."""
    cid = compute_cid(content)
    return Upload(content, cid, query={"cid": cid})


def _parse_answer(peer: Peer, response: Response) -> dict[str, Any]:
    if response.is_success:
        with suppress(Invalid):
            return parse_object(response.body, max_bytes=MAX_ANSWER_BYTES)
    raise _refusal(peer, response.reason.code if response.reason else f"status_{response.status}")


def _refusal(peer: Peer, answer: str) -> Retry:
    return Retry(Reason.GATEWAY_FAILED, "the gateway did not accept the file", url=peer.url, answer=answer)
