"""Verified download of artefacts from untrusted IPFS nodes and gateways.

Files are fetched block by block, and each block's hash is checked before use. An endpoint may reject the request, hang,
respond slowly, redirect, compress or send wrong bytes. The block is then requested from the next endpoint, and the
faulty one is tried last for the rest of that file. An endpoint that is slow but within its timeout is also tried last.
Endpoint failures raise Retry(UNAVAILABLE), never Invalid.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass
from enum import StrEnum
from types import TracebackType
from typing import Self

import aiohttp

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.store.cid import BlockId, parse_cid, validate_block
from zarathustra.store.endpoints import Endpoint, EndpointKind
from zarathustra.store.unixfs import MAX_BLOCK_BYTES, FileReader

MAX_ERROR_BYTES = 4096  # how much of an error response is searched for "not found"
READ_BYTES = 1 << 16
RAW_BLOCK = "application/vnd.ipld.raw"  # a trustless gateway may require this exact Accept header
PROBE_CID = "bafkqaaa"  # the empty block inside its own CID, which a gateway serves without a search
_SEARCH_ENDED = (502, 504)  # the gateway searched the network and found no provider, or timed out
_NOT_FOUND_PHRASES = (b"could not find", b"not found")  # phrases in Kubo's JSON errors

Keep = Callable[[BlockId, bytes], Awaitable[bool]]


class Failure(StrEnum):
    """The reason why an IPFS node or gateway did not return a block.

    NOT_FOUND and NOT_IN_TIME mean that the block is missing. The other values mean that the node or gateway is faulty.
    """

    NOT_FOUND = "not_found"
    NOT_IN_TIME = "not_in_time"  # timeout on a healthy endpoint: Kubo searches forever for a missing block
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed_out"
    REFUSED = "refused"  # any other status, including redirects, or a content encoding
    TOO_LARGE = "too_large"
    WRONG_BYTES = "wrong_bytes"


@dataclass(frozen=True)
class FetchLimits:
    """Timeouts and concurrency of downloads. Size limits are in `unixfs`, because all operators must share them."""

    block_seconds: float = 10.0  # timeout for one block from one endpoint
    slow_seconds: float = 2.0  # slower blocks count as slow: at that rate a large file would time out
    total_seconds: float = 120.0  # per file (256 MiB at 2.2 MiB/s), plus as long again waiting for a slow-file slot
    parallel_blocks: int = 8  # at most this many blocks in memory besides the file
    slow_files: int = 4  # concurrent slow downloads, so that a slow peer cannot hold every connection
    connections: int = 256
    healthy_seconds: float = 120.0  # an endpoint counts as healthy for this long after it served a block


DEFAULT_LIMITS = FetchLimits()


class _NoBlockError(Exception):
    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.value)
        self.failure = failure


class _TimeBudget:
    """A time limit shared by several `async with` statements. TimeoutError is raised once their total exceeds it."""

    def __init__(self, seconds: float) -> None:
        self._left = seconds

    @asynccontextmanager
    async def spend(self) -> AsyncIterator[None]:
        started = time.monotonic()
        async with asyncio.timeout(self._left):
            yield
        self._left -= time.monotonic() - started


class Fetcher:
    """IPFS client that downloads and verifies files, trying endpoints in order. List our own node first.

    Use it as an async context manager. Safe for concurrent use. Implements `port.ArtefactSource`.
    """

    def __init__(self, endpoints: Sequence[Endpoint], *, limits: FetchLimits = DEFAULT_LIMITS) -> None:
        if not endpoints:
            raise Invalid(Reason.BAD_SETTING, "no IPFS endpoint is configured")
        self._endpoints = tuple(endpoints)
        self._limits = limits
        self._session: aiohttp.ClientSession | None = None
        self._slow_files = asyncio.Semaphore(limits.slow_files)
        self._connections = asyncio.Semaphore(limits.connections)  # waiting here is not an endpoint's fault
        self._served_at: dict[Endpoint, float] = {}  # when each endpoint last served a block

    async def __aenter__(self) -> Self:
        self._session = aiohttp.ClientSession(
            auto_decompress=False,
            headers={"Accept-Encoding": "identity"},
            cookie_jar=aiohttp.DummyCookieJar(),
            connector=aiohttp.TCPConnector(limit=0, use_dns_cache=False),  # a replaced node has a new IP
            timeout=aiohttp.ClientTimeout(total=self._limits.block_seconds),
            trust_env=False,
        )
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._session is not None:
            await self._session.close()
        self._session = None

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Download a file by CID, verifying the hash of every block.

        Raises Invalid if the file itself is invalid or too large, and Retry(UNAVAILABLE) if no endpoint serves it.
        """
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes)
        await self._read_file(root, reader)
        return reader.content()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Prefetch a file into our own IPFS node without keeping it in memory, and return its size."""
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes, keeps_content=False)
        await self._read_file(root, reader, keep=self._cache_block)
        return reader.size

    async def _read_file(self, root: BlockId, reader: FileReader, keep: Keep | None = None) -> None:
        try:
            await self._read_blocks(root, reader, keep)
        except TimeoutError as error:
            # If an endpoint is healthy, a file that only trickles in counts as absent.
            is_absent = any(map(self._is_healthy, self._endpoints))
            details = {"cid": root.cid, "seconds": self._limits.total_seconds, "is_absent": is_absent}
            raise Retry(Reason.UNAVAILABLE, "fetch took too long", **details) from error

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Download one IPFS block and verify its hash. Raises Retry(UNAVAILABLE) if no endpoint serves it."""
        return await self._fetch_block(block_id, list(self._endpoints))

    async def probe(self) -> None:
        """Check that our own node (the first endpoint) is up. Raises Retry(UNAVAILABLE) if it is not."""
        if self._session is None:
            raise RuntimeError("fetcher is not open: use it as an async context manager")
        endpoint = self._endpoints[0]
        try:
            async with self._session.post(f"{endpoint.base}/api/v0/version", allow_redirects=False) as response:
                if response.status == 200:
                    return
                answer = f"status {response.status}"
        except (TimeoutError, aiohttp.ClientError) as error:
            answer = type(error).__name__
        raise Retry(Reason.UNAVAILABLE, "our IPFS node does not respond", endpoint=endpoint.label, answer=answer)

    async def _read_blocks(self, root: BlockId, reader: FileReader, keep: Keep | None) -> None:
        order = list(self._endpoints)
        fetching, waiting = _TimeBudget(self._limits.total_seconds), _TimeBudget(self._limits.total_seconds)
        is_slow, parallel = False, 1  # start with one request, so that a stalled file holds only one connection
        while wanted := reader.wanted():
            batch = wanted[:parallel]
            async with self._acquire_slow_slot(root, waiting) if is_slow else nullcontext(), fetching.spend():
                started = time.monotonic()
                # return_exceptions makes gather wait for the whole batch, so a failure leaves no request running.
                blocks = await asyncio.gather(*(self._fetch_block(b, order) for b in batch), return_exceptions=True)
                is_slow = time.monotonic() - started > self._limits.slow_seconds
            parallel = 1 if is_slow else min(2 * parallel, self._limits.parallel_blocks)
            for block_id, block in zip(batch, blocks, strict=True):
                if isinstance(block, BaseException):
                    raise block
                reader.supply(block_id, block)
                # Cache blocks that came from another endpoint on our own node, and stop once that fails.
                if keep is not None and order[0] != self._endpoints[0] and not await keep(block_id, block):
                    keep = None

    async def _cache_block(self, block_id: BlockId, block: bytes) -> bool:
        """Cache a block on our own node, as its source may be slow or gone next time. Return whether it worked."""
        own, form = self._endpoints[0], aiohttp.FormData()
        if own.kind is not EndpointKind.RPC or self._session is None:
            return False
        form.add_field("file", block, filename="block")
        url = f"{own.base}/api/v0/block/put?cid-codec={block_id.codec.label}&mhtype=sha2-256"
        with suppress(TimeoutError, aiohttp.ClientError):
            async with self._session.post(url, data=form, allow_redirects=False) as response:
                return response.status == 200
        return False

    @asynccontextmanager
    async def _acquire_slow_slot(self, root: BlockId, waiting: _TimeBudget) -> AsyncIterator[None]:
        """Limit the number of concurrent slow downloads, by holding a semaphore slot during the `async with` block.

        If the wait for a slot times out, this raises Retry(UNAVAILABLE) without reporting the file as missing.
        """
        try:
            async with waiting.spend():
                await self._slow_files.acquire()
        except TimeoutError as error:
            raise Retry(Reason.UNAVAILABLE, "too many files are slow", cid=root.cid, is_absent=False) from error
        try:
            yield
        finally:
            self._slow_files.release()

    async def _fetch_block(self, block_id: BlockId, order: list[Endpoint]) -> bytes:
        """Try the endpoints in `order`, moving failing or slow ones to the end so that they delay a file only once."""
        failures: dict[Endpoint, Failure] = {}
        for endpoint in tuple(order):
            started = time.monotonic()
            try:
                return await self._request_block(endpoint, block_id)
            except _NoBlockError as error:
                failures[endpoint] = error.failure
            finally:
                if endpoint in failures or time.monotonic() - started > self._limits.slow_seconds:
                    order.remove(endpoint)
                    order.append(endpoint)
        # A fallback gateway is asked only for what our own node lacks, so it may be up without having served anything.
        for endpoint, failure in tuple(failures.items()):
            if failure is Failure.TIMED_OUT and await self._is_working_gateway(endpoint):
                failures[endpoint] = Failure.NOT_IN_TIME
        raise Retry(
            Reason.UNAVAILABLE, "no endpoint serves the block", cid=block_id.cid, **_describe_failures(failures)
        )

    async def _request_block(self, endpoint: Endpoint, block_id: BlockId) -> bytes:
        if self._session is None:
            raise RuntimeError("fetcher is not open: use it as an async context manager")
        method, url, query = _block_request(endpoint, block_id)
        headers = {"Accept": RAW_BLOCK} if endpoint.kind is EndpointKind.GATEWAY else {}
        try:
            async with (
                self._connections,
                self._session.request(method, url, params=query, headers=headers, allow_redirects=False) as response,
            ):
                if endpoint.kind is EndpointKind.GATEWAY and response.status in _SEARCH_ENDED:
                    raise TimeoutError  # treat it like a search that is still running
                block = await _read_block(response)
        except TimeoutError as error:
            raise _NoBlockError(Failure.NOT_IN_TIME if self._is_healthy(endpoint) else Failure.TIMED_OUT) from error
        except aiohttp.ClientError as error:
            raise _NoBlockError(Failure.UNREACHABLE) from error
        try:
            validate_block(block_id, block)
        except Invalid as error:
            raise _NoBlockError(Failure.WRONG_BYTES) from error
        self._served_at[endpoint] = time.monotonic()
        return block

    async def _is_working_gateway(self, endpoint: Endpoint) -> bool:
        """Return whether an endpoint is a gateway that answers a probe promptly."""
        if endpoint.kind is not EndpointKind.GATEWAY or self._session is None:
            return False
        url, query, headers = f"{endpoint.base}/ipfs/{PROBE_CID}", {"format": "raw"}, {"Accept": RAW_BLOCK}
        with suppress(TimeoutError, aiohttp.ClientError):
            async with (
                self._connections,
                asyncio.timeout(self._limits.slow_seconds),
                self._session.get(url, params=query, headers=headers, allow_redirects=False) as response,
            ):
                return response.status == 200 and not await read_bounded(response, 0)
        return False

    def _is_healthy(self, endpoint: Endpoint) -> bool:
        """Return whether the endpoint has served any block within the last `healthy_seconds`."""
        served_at = self._served_at.get(endpoint)
        return served_at is not None and time.monotonic() - served_at < self._limits.healthy_seconds


def _block_request(endpoint: Endpoint, block_id: BlockId) -> tuple[str, str, Mapping[str, str]]:
    if endpoint.kind is EndpointKind.RPC:
        return "POST", f"{endpoint.base}/api/v0/block/get", {"arg": block_id.cid}
    return "GET", f"{endpoint.base}/ipfs/{block_id.cid}", {"format": "raw"}


async def _read_block(response: aiohttp.ClientResponse) -> bytes:
    if response.status != 200:
        raise _NoBlockError(await _classify_error(response))
    if response.headers.get("Content-Encoding", "identity") != "identity":
        raise _NoBlockError(Failure.REFUSED)  # we asked for no compression: it could be a decompression bomb
    block = await read_bounded(response, MAX_BLOCK_BYTES)
    if len(block) > MAX_BLOCK_BYTES:
        raise _NoBlockError(Failure.TOO_LARGE)
    return block


async def _classify_error(response: aiohttp.ClientResponse) -> Failure:
    """Classify an HTTP error. For a missing block, gateways send 404 or 410, and Kubo's RPC 500 with a message."""
    if response.status in (404, 410):
        return Failure.NOT_FOUND
    if response.status != 500:
        return Failure.REFUSED
    message = await read_bounded(response, MAX_ERROR_BYTES)
    return Failure.NOT_FOUND if any(phrase in message for phrase in _NOT_FOUND_PHRASES) else Failure.REFUSED


async def read_bounded(response: aiohttp.ClientResponse, limit: int) -> bytes:
    """Read a response body, stopping soon after `limit` bytes. The caller must check the length."""
    body = bytearray()
    async for piece in response.content.iter_chunked(READ_BYTES):
        body += piece
        if len(body) > limit:
            break
    return bytes(body)


def _describe_failures(failures: Mapping[Endpoint, Failure]) -> dict[str, object]:
    answers = ", ".join(f"{endpoint.label} {failure.value}" for endpoint, failure in failures.items())
    is_absent = all(failure in (Failure.NOT_FOUND, Failure.NOT_IN_TIME) for failure in failures.values())
    return {"answers": answers, "is_absent": is_absent}
