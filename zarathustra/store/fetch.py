"""Fetch artefacts from nodes without trusting them.

A file is fetched block by block, and each block is hashed before it is used. An endpoint can refuse, hang, send
slowly, redirect, compress or send wrong bytes. The block is then requested from the next endpoint, and the faulty one
is asked last for the rest of that fetch; so is one that is slow, but in time for its block. Faults of endpoints end as
Retry(UNAVAILABLE), never as Invalid.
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

MAX_ERROR_BYTES = 4096  # of an error answer, to see whether it says "not found"
READ_BYTES = 1 << 16
RAW_BLOCK = "application/vnd.ipld.raw"  # a trustless gateway may refuse a request that does not accept it by name
_SEARCH_ENDED = (502, 504)  # a gateway that asks others found no provider of the block, or got nothing in its time
_NOT_FOUND_PHRASES = (b"could not find", b"not found")  # how Kubo's error JSON says it

Keep = Callable[[BlockId, bytes], Awaitable[bool]]


class Failure(StrEnum):
    """Why an endpoint gave no block. The first two are about the block; the others are about the endpoint."""

    NOT_FOUND = "not_found"
    NOT_IN_TIME = "not_in_time"  # from one that serves others: Kubo searches on, and never says that nobody has a block
    UNREACHABLE = "unreachable"
    TIMED_OUT = "timed_out"
    REFUSED = "refused"  # any other status, including redirects, or a content encoding
    TOO_LARGE = "too_large"
    WRONG_BYTES = "wrong_bytes"


@dataclass(frozen=True)
class FetchLimits:
    """Time limits and parallelism. Size limits are in `unixfs`, because all operators must use the same ones."""

    block_seconds: float = 10.0  # for one block from one endpoint: stops one that sends slowly
    slow_seconds: float = 2.0  # for one block: one that always needs more would use up the time of a large file
    total_seconds: float = 120.0  # for one file: 256 MiB at 2.2 MiB/s; as long again to wait while others are slow
    parallel_blocks: int = 8  # at most this many blocks in memory besides the file
    slow_files: int = 4  # that are fetched at one time: whoever serves slowly must not hold all connections
    connections: int = 256
    healthy_seconds: float = 120.0  # after a block, an endpoint's silence is about the next one: a task's files follow


DEFAULT_LIMITS = FetchLimits()


class _NoBlockError(Exception):
    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.value)
        self.failure = failure


class _Allowance:
    """Seconds for several blocks of code together. The one that uses them up ends with a TimeoutError."""

    def __init__(self, seconds: float) -> None:
        self._left = seconds

    @asynccontextmanager
    async def spend(self) -> AsyncIterator[None]:
        started = time.monotonic()
        async with asyncio.timeout(self._left):
            yield
        self._left -= time.monotonic() - started


class Fetcher:
    """Fetches files and blocks from endpoints, tried in the given order: put the own node first.

    Use it as an async context manager. Safe for concurrent use. Implements `port.ArtefactSource`.
    """

    def __init__(self, endpoints: Sequence[Endpoint], *, limits: FetchLimits = DEFAULT_LIMITS) -> None:
        if not endpoints:
            raise Invalid(Reason.BAD_SETTING, "no IPFS endpoint is configured")
        self._endpoints = tuple(endpoints)
        self._limits = limits
        self._session: aiohttp.ClientSession | None = None
        self._slow_files = asyncio.Semaphore(limits.slow_files)
        self._connections = asyncio.Semaphore(limits.connections)  # to wait for one is no fault of an endpoint
        self._served_at: dict[Endpoint, float] = {}  # when each gave its last block

    async def __aenter__(self) -> Self:
        self._session = aiohttp.ClientSession(
            auto_decompress=False,
            headers={"Accept-Encoding": "identity"},
            cookie_jar=aiohttp.DummyCookieJar(),
            connector=aiohttp.TCPConnector(limit=0, use_dns_cache=False),  # a replaced node has another address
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
        """Return the file, verified; see `port.ArtefactReader`."""
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes)
        await self._read_file(root, reader)
        return reader.content()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """Return the file's size once every block of it has come; see `port.ArtefactSource`."""
        root = parse_cid(cid)
        reader = FileReader(root, max_bytes=max_bytes, keeps_content=False)
        await self._read_file(root, reader, keep=self._keep_block)
        return reader.size

    async def _read_file(self, root: BlockId, reader: FileReader, keep: Keep | None = None) -> None:
        try:
            await self._read_blocks(root, reader, keep)
        except TimeoutError as error:
            # From a node that serves, a file that comes a little at a time never comes.
            is_absent = any(map(self._is_healthy, self._endpoints))
            details = {"cid": root.cid, "seconds": self._limits.total_seconds, "is_absent": is_absent}
            raise Retry(Reason.UNAVAILABLE, "fetch took too long", **details) from error

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Return one block, verified; see `port.BlockReader`."""
        return await self._fetch_block(block_id, list(self._endpoints))

    async def probe(self) -> None:
        """Ask the own node, the first endpoint, for its version. Raises Retry(UNAVAILABLE) unless it answers."""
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
        raise Retry(Reason.UNAVAILABLE, "ask the own node", endpoint=endpoint.label, answer=answer)

    async def _read_blocks(self, root: BlockId, reader: FileReader, keep: Keep | None) -> None:
        order = list(self._endpoints)
        fetching, waiting = _Allowance(self._limits.total_seconds), _Allowance(self._limits.total_seconds)
        is_slow, parallel = False, 1  # silent blocks hold their connections: one for each file, not eight
        while wanted := reader.wanted():
            batch = wanted[:parallel]
            async with self._hold_slow_place(root, waiting) if is_slow else nullcontext(), fetching.spend():
                started = time.monotonic()
                # With return_exceptions no request is still running after this call when another of its batch fails.
                blocks = await asyncio.gather(*(self._fetch_block(b, order) for b in batch), return_exceptions=True)
                is_slow = time.monotonic() - started > self._limits.slow_seconds
            parallel = 1 if is_slow else min(2 * parallel, self._limits.parallel_blocks)
            for block_id, block in zip(batch, blocks, strict=True):
                if isinstance(block, BaseException):
                    raise block
                reader.supply(block_id, block)
                # The own node lacks the file. If it takes no block, it is not asked again.
                if keep is not None and order[0] != self._endpoints[0] and not await keep(block_id, block):
                    keep = None

    async def _keep_block(self, block_id: BlockId, block: bytes) -> bool:
        """Put a block on the own node: whoever served it may be slow, or gone, the next time. Return whether it did."""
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
    async def _hold_slow_place(self, root: BlockId, waiting: _Allowance) -> AsyncIterator[None]:
        """Wait for a place among the slow files. How long that takes says nothing about this file."""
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
        """Ask in `order` and move a failing or slow endpoint to its end: it delays a file once, not at every block."""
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
        raise Retry(Reason.UNAVAILABLE, "no endpoint serves the block", cid=block_id.cid, **_describe(failures))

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
                    raise TimeoutError  # as when it still searches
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

    def _is_healthy(self, endpoint: Endpoint) -> bool:
        """Return whether it gave a block shortly before, or while, it was silent about another one."""
        served_at = self._served_at.get(endpoint)
        return served_at is not None and time.monotonic() - served_at < self._limits.healthy_seconds


def _block_request(endpoint: Endpoint, block_id: BlockId) -> tuple[str, str, Mapping[str, str]]:
    if endpoint.kind is EndpointKind.RPC:
        return "POST", f"{endpoint.base}/api/v0/block/get", {"arg": block_id.cid}
    return "GET", f"{endpoint.base}/ipfs/{block_id.cid}", {"format": "raw"}


async def _read_block(response: aiohttp.ClientResponse) -> bytes:
    if response.status != 200:
        raise _NoBlockError(await _classify_refusal(response))
    if response.headers.get("Content-Encoding", "identity") != "identity":
        raise _NoBlockError(Failure.REFUSED)  # the request forbids it: a few bytes could unpack to gigabytes
    block = await read_bounded(response, MAX_BLOCK_BYTES)
    if len(block) > MAX_BLOCK_BYTES:
        raise _NoBlockError(Failure.TOO_LARGE)
    return block


async def _classify_refusal(response: aiohttp.ClientResponse) -> Failure:
    """Classify an error answer: gateways use 404 or 410, Kubo's RPC uses 500 with a message that has to be read."""
    if response.status in (404, 410):
        return Failure.NOT_FOUND
    if response.status != 500:
        return Failure.REFUSED
    message = await read_bounded(response, MAX_ERROR_BYTES)
    return Failure.NOT_FOUND if any(phrase in message for phrase in _NOT_FOUND_PHRASES) else Failure.REFUSED


async def read_bounded(response: aiohttp.ClientResponse, limit: int) -> bytes:
    """Return the body, cut a little above `limit`; the caller compares the length."""
    body = bytearray()
    async for piece in response.content.iter_chunked(READ_BYTES):
        body += piece
        if len(body) > limit:
            break
    return bytes(body)


def _describe(failures: Mapping[Endpoint, Failure]) -> dict[str, object]:
    answers = ", ".join(f"{endpoint.label} {failure.value}" for endpoint, failure in failures.items())
    is_absent = all(failure in (Failure.NOT_FOUND, Failure.NOT_IN_TIME) for failure in failures.values())
    return {"answers": answers, "is_absent": is_absent}
