"""Uploads files to operators' gateways, and checks that they hold them. `replication` chooses the gateways.

Operators may be entrants too, so the caller must not upload a test set before it can be released, nor a model before
its turn.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from http import HTTPStatus
from random import Random
from typing import Any, Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.strict_json import parse_object
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Peer
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.replication import Replicas, Send, replicate
from zarathustra.runtime.uploads.sender import (
    MAX_RESPONSE_BYTES,
    NO_ROUTE,
    PROXY_LIMIT,
    Post,
    compute_body_seconds,
    is_blocked_by_proxy,
    is_proxy_limit,
    send_probe,
    upload_blocks,
)
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.system.http_client import Response

FILES_PATH: Final = "/v1/files"
FORMATS_PATH: Final = "/v1/formats"
FORMATS_SECONDS: Final = 10.0
ANSWER_SECONDS: Final = 60.0  # timeout, in addition to the time for sending the body
BYTES_PER_SECOND: Final = 1 << 18  # the speed that estimates assume
FREE_BYTES: Final = 16_384  # no proxy refuses a body of this size
LAG_ATTEMPTS: Final = 10
LAG_SECONDS: Final = 3.0

PUBLIC_SECONDS: Final = 30.0  # for a gateway's node to see the transaction that names a file
PUBLIC_POLL_SECONDS: Final = 0.25
CONFIRMATION_TRIES: Final = 4  # otherwise one lost response would waste a whole upload
TIMED_PROBES: Final = 2  # the first one warms up the connection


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

    async def put_project(self, files: Sequence[bytes], *, is_competition: bool, later_bytes: int = 0) -> Replicas:
        """Upload a project before its payment, to gateways that have room for all of it. They keep it for six hours.

        They must also be able to receive a file of `later_bytes`, such as the test set.
        """
        query = {"competition": "1"} if is_competition else {}
        if later_bytes > MAX_DATA_BYTES:
            query["test_set_bytes"] = str(later_bytes)
        uploads = [Upload(file, compute_cid(file), query=query) for file in files]

        async def send(peer: Peer) -> None:
            await self._ask(peer, FILES_PATH, {"bytes": str(sum(map(len, files))), **query})
            await self._probe_proxy(peer, later_bytes)
            for upload in uploads:
                await self._send(peer, upload)

        return await self._replicate(send, uploads, random=_seed_sample(uploads))

    async def put(self, upload: Upload) -> Replicas:
        """Upload one file to a sample of gateways."""

        async def send(peer: Peer) -> None:
            if len(upload.content) <= CHUNK_BYTES or await self._fetch_holding(peer, upload) is not Holding.PUBLIC:
                await self._send(peer, upload)

        return await self._replicate(send, [upload], random=_seed_sample([upload]))

    async def probe(self, path: str, length: int, *, is_metered: bool = True) -> Replicas:
        """Return the gateways that would accept a file of `length` bytes at this route now, through their proxies."""

        async def send(peer: Peer) -> None:
            await self._ask(peer, path, {"bytes": str(length if is_metered else 0)})
            await self._probe_proxy(peer, length)

        return await self._replicate(send, ())

    async def fetch_formats(self) -> list[tuple[Peer, list[object]]]:
        """Ask all gateways for their formats. Those that do not respond are left out."""
        client, found = self._pool.client, list[tuple[Peer, list[object]]]()

        async def ask(peer: Peer) -> None:
            with suppress(Retry):
                response = await client.request(
                    peer, "GET", FORMATS_PATH, max_bytes=MAX_RESPONSE_BYTES, seconds=FORMATS_SECONDS, tries=2
                )
                if (formats := parse_formats(response)) is not None:
                    found.append((await client.verify(peer), formats))

        await asyncio.gather(*map(ask, (await self._pool.fetch_directory()).peers))
        return found

    async def estimate_seconds(self, holders: Sequence[Peer], length: int) -> float:
        """Time a few blocks, and return how long the fastest of them suggests for one copy of a file."""

        async def measure(peer: Peer, size: int) -> float:
            started = asyncio.get_running_loop().time()
            await send_probe(build_post(self._pool.client, peer), size)
            return asyncio.get_running_loop().time() - started

        times = []
        for peer in [*holders] * TIMED_PROBES:
            with suppress(Retry):
                times.append(await measure(peer, CHUNK_BYTES) - await measure(peer, 0))
        return min(times, default=0.0) * length / CHUNK_BYTES

    async def restore(self, uploads: Sequence[Upload], *, first: Sequence[Peer] = ()) -> Replicas:
        """Check that enough gateways serve files that the chain names, and upload them where they are missing.

        The gateways are those in `first`, and then a fresh sample. Repeated calls therefore get past holders that
        claim to have a file but withhold it from their peers.
        """

        async def send(peer: Peer) -> None:
            for upload in uploads:
                await self._restore(peer, upload)

        return await self._replicate(send, uploads, first)

    async def _replicate(
        self, send: Send, uploads: Sequence[Upload], first: Sequence[Peer] = (), random: Random | None = None
    ) -> Replicas:
        directory, preferred = await self._pool.fetch_directory(), {peer.url for peer in first}
        peers = sorted(
            directory.shuffle_by_stake(random or self._pool.random), key=lambda peer: peer.url not in preferred
        )
        seconds = sum(len(upload.content) for upload in uploads) / BYTES_PER_SECOND
        return await replicate(self._pool.client, peers, directory.total_stake, send, transfer_seconds=seconds)

    async def _probe_proxy(self, peer: Peer, length: int) -> None:
        if length > FREE_BYTES and await is_blocked_by_proxy(build_post(self._pool.client, peer), length):
            raise _refusal(peer, PROXY_LIMIT)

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
        holding = await self._fetch_holding(peer, upload, tries=CONFIRMATION_TRIES)
        if holding is Holding.MISSING:
            raise _refusal(peer, "not_stored")
        return holding

    async def _post(self, peer: Peer, upload: Upload) -> dict[str, Any]:
        for _ in range(LAG_ATTEMPTS - 1):
            try:
                return await self._post_once(peer, upload)
            except Retry as error:
                if error.details.get("answer") != Reason.WRONG_PHASE.code:
                    raise
            await asyncio.sleep(LAG_SECONDS)  # the gateway's node is behind ours
        return await self._post_once(peer, upload)

    async def _post_once(self, peer: Peer, upload: Upload) -> dict[str, Any]:
        path, query, content = upload.path, upload.query, upload.content
        response = await upload_blocks(build_post(self._pool.client, peer), path, content, query=query)
        return _parse_answer(peer, response or await self._request(peer, "POST", path, query, content))

    async def _fetch_holding(self, peer: Peer, upload: Upload, *, tries: int = 1) -> Holding:
        response = await self._request(peer, "GET", f"{FILES_PATH}/{upload.cid}", {}, tries=tries)
        if response.status == HTTPStatus.NOT_FOUND:
            return Holding.MISSING
        answer = _parse_answer(peer, response)
        if answer.get("bytes") != len(upload.content):
            return Holding.MISSING
        return Holding.PUBLIC if answer.get("public") is True else Holding.PRIVATE

    async def _ask(self, peer: Peer, path: str, query: Mapping[str, str]) -> dict[str, Any]:
        return _parse_answer(peer, await self._request(peer, "GET", path, query))

    async def _request(
        self, peer: Peer, method: str, path: str, query: Mapping[str, str], body: bytes | None = None, *, tries: int = 1
    ) -> Response:
        seconds = ANSWER_SECONDS + compute_body_seconds(len(body or b""))
        return await self._pool.client.request(
            peer, method, path, query=query, body=body, max_bytes=MAX_RESPONSE_BYTES, seconds=seconds, tries=tries
        )


def build_named_upload(content: bytes) -> Upload:
    """Build the upload of a file that the chain already names, which needs no room among the unpaid uploads."""
    cid = compute_cid(content)
    return Upload(content, cid, query={"cid": cid})


def build_post(client: GatewayClient, peer: Peer) -> Post:
    return partial(client.request, peer, "POST", max_bytes=MAX_RESPONSE_BYTES)


def _seed_sample(uploads: Sequence[Upload]) -> Random | None:
    """Choose the same gateways for large files in every run, so that an interrupted upload resumes.

    Operators still cannot predict the choice, because they learn the CIDs only from the upload.
    """
    seed = " ".join(one.cid + one.query.get("salt", "") for one in uploads if len(one.content) > CHUNK_BYTES)
    return Random(seed) if seed else None


def _parse_answer(peer: Peer, response: Response) -> dict[str, Any]:
    if (answer := parse_answer(response)) is None:
        raise _refusal(peer, name_refusal(response))
    return answer


def _refusal(peer: Peer, answer: str) -> Retry:
    return Retry(Reason.GATEWAY_FAILED, "the gateway did not accept the file", url=peer.url, answer=answer)


def parse_answer(response: Response) -> dict[str, Any] | None:
    """Return the JSON object in a successful response, or else None."""
    with suppress(Invalid):
        return parse_object(response.body, max_bytes=MAX_RESPONSE_BYTES) if response.is_success else None
    return None


def parse_formats(response: Response) -> list[object] | None:
    """Return the formats that a server lists, or None if it has failed. One that lacks the route lists none."""
    if response.status in NO_ROUTE:
        return []
    formats = (parse_answer(response) or {}).get("formats")
    return formats if isinstance(formats, list) else None


def name_refusal(response: Response) -> str:
    """Return the known reason code in an error response. Other text from an untrusted server is never displayed."""
    with suppress(Invalid, KeyError):
        return Reason.from_code(str(parse_object(response.body, max_bytes=MAX_RESPONSE_BYTES).get("reason"))).code
    return PROXY_LIMIT if is_proxy_limit(response) else f"status_{response.status}"
