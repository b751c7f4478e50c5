"""Verified download of artefacts from the IPFS nodes and gateways in our own settings.

An endpoint may reject a request, hang, redirect, compress or send wrong bytes. That raises Retry(UNAVAILABLE) if no
other endpoint delivers, and never Invalid.
"""

import asyncio
import math
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Final, Self

import aiohttp

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.block_requests import BlockRequest, Failure, is_absent
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.downloader import Downloader, Miss, read_blocks
from zarathustra.store.endpoints import Endpoint, EndpointKind
from zarathustra.store.node import is_missing
from zarathustra.store.unixfs import FileReader
from zarathustra.system.http_client import HttpClient, HttpError, Response, Timeouts
from zarathustra.system.loop_clock import get_time

MAX_ANSWER_BYTES: Final = 4_096
RAW_BLOCK: Final = "application/vnd.ipld.raw"  # a trustless gateway may require this exact Accept header
PROBE_CID: Final = "bafkqaaa"  # the empty block inside its own CID, which a gateway serves without a search
_GATEWAY_DENIALS: Final = (404, 410, 502, 504)  # with the last two, a gateway ends its search of the network


@dataclass(frozen=True)
class FetchLimits:
    """Timeouts and concurrency of downloads. Size limits are in `unixfs`, because all operators must share them."""

    block_seconds: float = 10.0  # how long an endpoint may stay silent
    slow_seconds: float = 2.0  # after this silence, the next endpoint is asked too
    total_seconds: float = 120.0  # per call; `prepare` continues where the last call ended
    parallel_blocks: int = 8  # at most this many blocks in memory besides the file
    slow_files: int = 8  # if more files are slow at once, the cause may be our own link
    connections: int = 256


DEFAULT_LIMITS = FetchLimits()


class EndpointSource:
    """Implements `BlockSource` for an IPFS node or gateway."""

    def __init__(self, endpoint: Endpoint, http: HttpClient, connections: asyncio.Semaphore, seconds: float) -> None:
        self.endpoint = endpoint
        self.failed_at = -math.inf  # the latest failure other than NOT_FOUND
        self._http = http
        self._connections = connections
        self._seconds = seconds

    async def request_block(self, request: BlockRequest) -> bytes | Failure:
        async with self._connections:  # waiting here is not the endpoint's fault
            is_node = self.endpoint.kind is EndpointKind.RPC
            result = await (self._ask_node(request) if is_node else self._ask_gateway(request))
        if isinstance(result, Failure) and result is not Failure.NOT_FOUND:
            self.failed_at = get_time()
        return result

    async def find_fault(self) -> str | None:
        """Return what is wrong with the endpoint right now, or None if it works."""
        base, send = self.endpoint.base, partial(self._http.request, seconds=self._seconds)
        try:
            if self.endpoint.kind is EndpointKind.RPC:
                response = await send("POST", f"{base}/api/v0/version", max_bytes=MAX_ANSWER_BYTES)
            else:
                url = f"{base}/ipfs/{PROBE_CID}?format=raw"
                response = await send("GET", url, headers={"Accept": RAW_BLOCK}, max_bytes=0)
        except HttpError as error:
            return str(error)
        return None if response.status == HTTPStatus.OK else f"status {response.status}"

    async def _ask_node(self, request: BlockRequest) -> bytes | Failure:
        send = partial(self._http.request, "POST", f"{self.endpoint.base}/api/v0/block/get?arg={request.block_id.cid}")
        result = await request.send(send, is_missing, stall_seconds=self._seconds)
        if result is Failure.TIMED_OUT and not request.received:
            # Kubo searches the network without end. It says that it lacks a block only if it must stay offline.
            return await request.send(partial(send, query={"offline": "true"}), is_missing, stall_seconds=self._seconds)
        return result

    async def _ask_gateway(self, request: BlockRequest) -> bytes | Failure:
        url = f"{self.endpoint.base}/ipfs/{request.block_id.cid}?format=raw"
        send = partial(self._http.request, "GET", url, headers={"Accept": RAW_BLOCK})
        result = await request.send(send, _is_gateway_denial, stall_seconds=self._seconds)
        # A proxy without its gateway sends the same statuses, and a gateway that searches is as silent as a dead one.
        is_searching = result is Failure.TIMED_OUT and not request.received
        may_lack = is_searching or (result is Failure.REFUSED and _may_be_denial(request.refusal))
        return Failure.NOT_FOUND if may_lack and not await self.find_fault() else result


def _is_gateway_denial(response: Response) -> bool:
    return response.status == HTTPStatus.NOT_FOUND and b"ipld: could not find" in response.body


def _may_be_denial(response: Response | None) -> bool:
    is_page = response is not None and response.body.lstrip().startswith(b"<")  # only a proxy answers in HTML
    return response is not None and response.status in _GATEWAY_DENIALS and not is_page


class Fetcher:
    """IPFS client that downloads and verifies files, trying endpoints in order. List our own node first.

    Use it as an async context manager. Safe for concurrent use. Implements `port.ArtefactSource`.
    """

    def __init__(self, endpoints: Sequence[Endpoint], *, limits: FetchLimits = DEFAULT_LIMITS) -> None:
        if not endpoints:
            raise Invalid(Reason.BAD_SETTING, "no IPFS endpoint is configured")
        self._limits = limits
        self._http, connections = HttpClient(Timeouts(), guard=None), asyncio.Semaphore(limits.connections)
        self.sources = [EndpointSource(one, self._http, connections, limits.block_seconds) for one in endpoints]
        self._starts: list[float] = []  # of the running downloads
        self._crowded_at = -math.inf

    async def __aenter__(self) -> Self:
        await self._http.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._http.__aexit__()

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Download a file by CID, verifying the hash of every block.

        Raises Invalid if the file itself is invalid or too large, and Retry(UNAVAILABLE) if no endpoint serves it.
        """
        return (await self._read_file(parse_cid(cid), max_bytes, is_prefetch=False)).content()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Prefetch a file into our own IPFS node without keeping it in memory, and return its size."""
        return (await self._read_file(parse_cid(cid), max_bytes, is_prefetch=True)).size

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download one IPFS block and verify its hash. Raises Retry(UNAVAILABLE) if no endpoint serves it."""
        return await self._fetch_block(Downloader(self.sources, hedge_seconds=self._limits.slow_seconds), block_id)

    async def probe(self) -> None:
        """Check that our own node (the first endpoint) is up. Raises Retry(UNAVAILABLE) if it is not."""
        own = self.sources[0]
        if answer := await own.find_fault():
            raise Retry(
                Reason.UNAVAILABLE, "our IPFS node does not respond", endpoint=own.endpoint.label, answer=answer
            )

    def explain(self, block_id: BlockId, miss: Miss) -> Retry:
        """Return the error for a block that none of the endpoints delivered."""
        answers = ", ".join(f"{source.endpoint.label} {miss.failures[source].value}" for source in self.sources)
        details = {"cid": block_id.cid, "answers": answers, "is_absent": is_absent(miss.failures.values())}
        return Retry(Reason.UNAVAILABLE, "no endpoint serves the block", **details)

    async def _read_file(self, root: BlockId, max_bytes: int, *, is_prefetch: bool) -> FileReader:
        reader = FileReader(root, max_bytes=max_bytes, keeps_content=not is_prefetch, checks_hashes=False)
        limits = self._limits
        downloader, caches = Downloader(self.sources, hedge_seconds=limits.slow_seconds), is_prefetch

        async def fetch_block(block_id: BlockId) -> bytes:
            nonlocal caches
            block = await self._fetch_block(downloader, block_id)
            if caches and downloader.delivered != {self.sources[0]}:
                caches = await self._cache_block(block_id, block)
            return block

        self._starts.append(started := get_time())
        try:
            async with asyncio.timeout(limits.total_seconds):
                await read_blocks(
                    reader, fetch_block, parallel=limits.parallel_blocks, slow_seconds=limits.slow_seconds
                )
        except TimeoutError as error:
            is_dripped = bool(downloader.delivered) and await self._is_blameless(started)
            details = {"cid": root.cid, "seconds": limits.total_seconds, "is_absent": is_dripped}
            raise Retry(Reason.UNAVAILABLE, "fetch took too long", **details) from error
        finally:
            self._starts.remove(started)
        return reader

    async def _is_blameless(self, since: float) -> bool:
        """Return whether all endpoints work, and had the capacity, so that a file's delay is its holder's doing.

        Such a file counts as absent, or an owner could drip its test set and so cancel its competition for free.
        """
        if sum(get_time() - start > self._limits.total_seconds / 2 for start in self._starts) > self._limits.slow_files:
            self._crowded_at = get_time()
        if max(self._crowded_at, *(source.failed_at for source in self.sources)) >= since:
            return False
        return not any(await asyncio.gather(*(source.find_fault() for source in self.sources)))

    async def _fetch_block(self, downloader: Downloader, block_id: BlockId) -> bytes:
        found = await downloader.find_block(block_id, self._limits.total_seconds)
        if isinstance(found, Miss):
            raise self.explain(block_id, found)
        return found

    async def _cache_block(self, block_id: BlockId, block: bytes) -> bool:
        """Cache a block on our own node, as its source may be slow or gone next time. Return whether it worked."""
        own, form, seconds = self.sources[0].endpoint, aiohttp.FormData(), self._limits.block_seconds
        if own.kind is EndpointKind.RPC:
            form.add_field("file", block, filename="block")
            url = f"{own.base}/api/v0/block/put?cid-codec={block_id.codec.label}&mhtype=sha2-256"
            with suppress(HttpError):
                response = await self._http.request("POST", url, body=form, max_bytes=MAX_ANSWER_BYTES, seconds=seconds)
                return response.is_success
        return False
