"""The server's side of uploads: receives a file, whole or block by block, and hands it to the route's handler."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from http import HTTPStatus
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.rate_limits.per_client import RateLimiter, name_client, name_site
from zarathustra.runtime.uploads.manifest import (
    BLOCK_SECONDS,
    BLOCKS_SUFFIX,
    PROBE_PATH,
    UPLOADS_PATH,
    Manifest,
    parse_manifest,
)
from zarathustra.runtime.uploads.spool import Lease, PartialUpload, Priority, Spool
from zarathustra.runtime.web.body import read_within
from zarathustra.store.cid import BlockId
from zarathustra.store.downloader import read_blocks
from zarathustra.store.unixfs import CHUNK_BYTES, FileReader

STALL_SECONDS: Final = 60.0
SMALL_BYTES: Final = 2 << 20  # a larger file can be 288 MiB, so only one of those is in memory at a time
MAX_SMALL: Final = 4
MAX_CHECKS: Final = 4  # otherwise a small request could have a large file validated again and again

FindBlock = Callable[[BlockId], Awaitable[bytes | None]]


@dataclass(frozen=True)
class IncomingFile:
    """A file that a request announces. Without a manifest it is the request's body, of at most `size` bytes."""

    request: web.Request
    size: int
    manifest: Manifest | None


class _BlocksMissingError(Exception):
    """Ends a handler early. Its argument is the body of the response."""


def build_upload_routes(path: str, handler: Handler, *, method: str = "POST") -> list[web.RouteDef]:
    """Return the routes for the whole file and for its manifest, for a handler that uses `Receiver.receive`."""

    async def on_manifest(request: web.Request) -> web.StreamResponse:
        try:
            return await handler(request)
        except _BlocksMissingError as missing:
            return web.json_response(missing.args[0], status=HTTPStatus.ACCEPTED)

    return [web.route(method, path, handler), web.post(path + BLOCKS_SUFFIX, on_manifest)]


async def read_announcement(request: web.Request, *, default_size: int | None = None) -> IncomingFile:
    """Return the file of a request to an upload route. The caller checks its size. Raises Invalid."""
    if request.path.endswith(BLOCKS_SUFFIX):
        try:
            manifest = parse_manifest(await read_within(STALL_SECONDS, request.read))
        except web.HTTPRequestEntityTooLarge as error:
            raise Invalid(Reason.OVERSIZE, "the manifest is too long for any file") from error
        return IncomingFile(request, manifest.size, manifest)
    size = default_size if request.content_length is None else request.content_length
    if size is None:
        raise Invalid(Reason.INCOMPLETE_REQUEST, "the request has no Content-Length")
    return IncomingFile(request, size, None)


class Receiver:
    """Receives all uploads of a service, in bounded memory and disk space, and at any speed.

    `client_bytes` limits each IP address, except for committed files. `find_block` reads the service's own store, so
    that a file which is already there need not be sent.
    """

    def __init__(
        self, spool: Spool, client_bytes: RateLimiter, address_header: str | None, find_block: FindBlock | None = None
    ) -> None:
        self._spool = spool
        self._client_bytes = client_bytes
        self._address_header = address_header
        self._find_block = find_block
        self._secret = secrets.token_bytes()  # only an admitted request learns an upload's key
        self._small, self._large = asyncio.Semaphore(MAX_SMALL), asyncio.Semaphore()
        self._queues = {priority: asyncio.Lock() for priority in Priority}

    def build_routes(self) -> list[web.RouteDef]:
        return [web.post(PROBE_PATH, self.on_probe), web.post(f"{UPLOADS_PATH}/{{upload}}/{{index}}", self.on_block)]

    def validate_room(self, size: int) -> None:
        """Raise Retry(STORE_FULL) unless the folder for unfinished uploads could take a file of this size now."""
        self._spool.validate_room(size)

    async def on_probe(self, request: web.Request) -> web.Response:
        """Discard a block, so that a client learns before it pays whether one gets through."""
        async for _piece in _iter_pieces(request, CHUNK_BYTES):
            pass
        return web.json_response({})

    async def on_block(self, request: web.Request) -> web.Response:
        """Store one block of an admitted upload, if it matches the manifest."""
        upload, text = self._spool.uploads.get(request.match_info["upload"]), request.match_info["index"]
        if upload is None or (manifest := upload.manifest) is None:
            raise Invalid(Reason.NOT_FOUND, "there is no such upload: send its manifest again")
        if not (text.isdecimal() and len(text) <= len(str(manifest.count)) and int(text) < manifest.count):
            raise Invalid(Reason.BAD_ARGUMENT, f"the block's index must be a number below {manifest.count}")
        index = int(text)
        size = manifest.get_size(index)

        async def iter_verified() -> AsyncIterator[bytes]:
            digest = sha256()
            async for piece in self._iter_metered(request, upload, size):
                digest.update(piece)
                yield piece
            if digest.digest() != manifest.get_digest(index) or request.content.total_bytes != size:
                raise Invalid(Reason.CID_MISMATCH, "the block is not the one that the manifest names")

        await self._spool.write(upload, index, iter_verified())
        return web.json_response({})

    @asynccontextmanager
    async def receive(
        self, file: IncomingFile, priority: Priority = Priority.ANONYMOUS, lease: Lease | None = None
    ) -> AsyncIterator[bytes]:
        """Yield the content of an admitted file, or end the request with a list of the blocks that are missing.

        If the caller fails for a temporary reason, the blocks are kept for another try. No other upload can displace
        one with a `lease`.
        """
        request, manifest, client = file.request, file.manifest, name_client(file.request, self._address_header)
        route = "" if priority is Priority.COMMITTED else request.path  # a path has many spellings
        scope = lease.name if lease else route
        name = f"{scope} {priority} ".encode() + (manifest.encode() if manifest else secrets.token_bytes())
        key = sha256(name + self._secret).hexdigest()
        if key not in self._spool.uploads:
            if manifest and await self._may_be_stored(manifest, client):
                async with self._hold_memory(file.size, min(priority, Priority.ENTRANT)):
                    if (content := await self._read_stored(manifest)) is not None:
                        yield content
                        return
            if priority is not Priority.COMMITTED:
                self._client_bytes.validate(client, file.size)
        upload = self._spool.add(PartialUpload(key, name_site(client), priority, file.size, manifest, lease))
        receiving = self._receive_blocks(upload, manifest, client) if manifest else self._receive_body(upload, request)
        async with receiving as whole:
            yield whole

    @asynccontextmanager
    async def _receive_blocks(self, upload: PartialUpload, manifest: Manifest, client: str) -> AsyncIterator[bytes]:
        missing = [index for index in range(manifest.count) if index not in upload.blocks]
        async with nullcontext() if missing else self._hold_memory(upload.size, upload.priority):
            # A request that a proxy gave up on may have finished the upload meanwhile. The client then asks again.
            if missing or upload.key not in self._spool.uploads:
                raise _BlocksMissingError({"upload": upload.key, "missing": missing})
            if upload.checks >= MAX_CHECKS:
                self._client_bytes.take(client, upload.size)
            upload.checks, is_kept = upload.checks + 1, False
            try:
                yield await self._spool.read(upload)
            except Retry:
                is_kept = upload.checks < MAX_CHECKS
                raise
            finally:
                if not (is_kept or upload.is_shared):
                    self._spool.drop(upload)

    @asynccontextmanager
    async def _receive_body(self, upload: PartialUpload, request: web.Request) -> AsyncIterator[bytes]:
        try:
            received = 0
            while not request.content.at_eof():
                pieces = self._iter_metered(request, upload, CHUNK_BYTES)
                received += await self._spool.write(upload, len(upload.blocks), pieces)
                if received > upload.size:  # it was compressed, or had no Content-Length
                    raise Invalid(Reason.OVERSIZE, f"the body is larger than {upload.size:,} bytes")
            async with self._hold_memory(received, upload.priority):
                yield await self._spool.read(upload)
        finally:
            self._spool.drop(upload)

    async def _iter_metered(self, request: web.Request, upload: PartialUpload, length: int) -> AsyncIterator[bytes]:
        client = name_client(request, self._address_header)
        async for piece in _iter_pieces(request, length):
            if upload.priority is not Priority.COMMITTED:
                self._client_bytes.take(client, len(piece))
            yield piece

    async def _may_be_stored(self, manifest: Manifest, client: str) -> bool:
        """Return whether the store has the file's root. Reading the file is charged like an upload of it."""
        if self._find_block is not None and await self._find_block(manifest.root) is not None:
            with suppress(Invalid):
                self._client_bytes.take(client, manifest.size)
                return True
        return False

    async def _read_stored(self, manifest: Manifest) -> bytes | None:
        reader = FileReader(manifest.root, max_bytes=manifest.size)
        return reader.content() if self._find_block and await read_blocks(reader, self._find_block) else None

    @asynccontextmanager
    async def _hold_memory(self, size: int, priority: Priority) -> AsyncIterator[None]:
        """Wait until a file may be in memory. Priorities take turns, so a flood in one does not delay the others."""
        if size <= SMALL_BYTES:
            async with self._small:
                yield
        else:
            async with self._queues[priority], self._large:
                yield


async def _iter_pieces(request: web.Request, length: int) -> AsyncIterator[bytes]:
    """Yield the body's next `length` bytes, or fewer at its end. Raises Invalid(INCOMPLETE_REQUEST)."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + BLOCK_SECONDS
    while length:
        piece = await read_within(min(STALL_SECONDS, deadline - loop.time()), partial(request.content.read, length))
        if not piece:
            return
        length -= len(piece)
        yield piece
