"""The routes for files on the gateway's public port.

GET  /v1/files/{cid}                       200 {"bytes": …, "public": …} if the gateway holds the whole file,
                                           206 {} if it holds only some blocks of a file that an open task needs
GET  /ipfs/{cid}?format=raw                one block of a file that the chain names
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import Final

from aiohttp import web

from services.gateway.files.replication import Replicator
from services.gateway.slots import Slots
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, RateLimiter, name_client
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.fetch import PROBE_CID, RAW_BLOCK

HOUR: Final = 3_600.0
REQUESTS_PER_MINUTE: Final = 6_000  # per address; a peer that refills its store asks for many files
MAX_SENDING: Final = 128  # blocks of at most 2 MiB; stops slow readers from filling the memory
MAX_SENDING_TO_CLIENT: Final = 32
MIN_CHARGE_BYTES: Final = 16 << 10  # so that the byte limits also limit the number of tiny responses
SEND_SECONDS: Final = 20.0
BYTES_PER_REQUEST: Final = 64 << 10  # a lookup reads the file's first block, and costs more if that is large
EVERYBODY: Final = "all"
BLOCK_HEADERS: Final = {
    "Content-Type": RAW_BLOCK,
    "X-Content-Type-Options": "nosniff",
    "Access-Control-Allow-Origin": "*",
}


class Lane:
    """The limits of one class of downloads. Open tasks have their own, so that other downloads cannot delay them."""

    def __init__(self, address_bytes: int, total_bytes: int | None) -> None:
        self.requests = RateLimiter(REQUESTS_PER_MINUTE)
        self._address_bytes = RateLimiter(address_bytes, window_seconds=HOUR)
        self._total_bytes = None if total_bytes is None else RateLimiter(total_bytes, window_seconds=HOUR)
        self._client_slots = ConcurrencyLimiter(MAX_SENDING_TO_CLIENT)
        self._sending = Slots(MAX_SENDING, min_lead=1)

    @asynccontextmanager
    async def admit(self, client: str) -> AsyncIterator[None]:
        """Hold a slot while a block is read and sent.

        Raises Invalid(TOO_MANY_REQUESTS) past a limit, and TimeoutError if the client is too slow or loses its slot.
        """
        self._address_bytes.validate(client, MIN_CHARGE_BYTES)
        if self._total_bytes is not None:
            self._total_bytes.validate(EVERYBODY, MIN_CHARGE_BYTES)
        with self._client_slots.hold(client):
            if not self._sending.has_room(client):
                raise Invalid(Reason.TOO_MANY_REQUESTS, "too many downloads are in progress")
            async with self._sending.hold(client, seconds=SEND_SECONDS):
                yield

    def charge(self, client: str, size: int) -> None:
        self._address_bytes.take(client, max(size, MIN_CHARGE_BYTES))
        if self._total_bytes is not None:
            self._total_bytes.take(EVERYBODY, max(size, MIN_CHARGE_BYTES))


class PublicFiles:
    """Handlers of the public file routes. They never make the gateway ask its peers."""

    def __init__(
        self,
        replicator: Replicator,
        address_header: str | None,
        *,
        download_bytes: int,
        traffic_bytes: int,
    ) -> None:
        self._replicator = replicator
        self._inventory = replicator.site.inventory
        self._address_header = address_header
        self._urgent, self._ordinary = Lane(download_bytes, None), Lane(download_bytes, traffic_bytes)

    def build_routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/files/{cid}", self.on_lookup),
            web.get("/ipfs/{cid}", self.on_block, allow_head=False),
        ]

    async def on_lookup(self, request: web.Request) -> web.Response:
        """Say whether the gateway holds a file. Peers count a 404 and a 206 towards the file's absence."""
        root = parse_cid(request.match_info["cid"])
        lane = self._urgent if root in self._replicator.layout.urgent else self._ordinary
        client, inventory = self._admit(request, lane), self._inventory
        file = await inventory.add(root) if inventory.is_pinned(root) else inventory.files.get(root)
        if file is None:
            first = await inventory.store.find_block(root) if lane is self._urgent else None
            if first is None:
                raise Invalid(Reason.NOT_FOUND, "the gateway does not hold this file")
            lane.requests.take(client, len(first) // BYTES_PER_REQUEST)
            return web.json_response({}, status=HTTPStatus.PARTIAL_CONTENT)
        lane.requests.take(client, file.size // BYTES_PER_REQUEST if len(file.blocks) == 1 else 0)
        await self._read_block(root, [root])  # the store may have lost its data
        return web.json_response({"bytes": file.size, "public": inventory.is_public(root)})

    async def on_block(self, request: web.Request) -> web.StreamResponse:
        """Serve one block of a public file, as a trustless IPFS gateway does."""
        if request.match_info["cid"] == PROBE_CID:
            return web.Response(content_type=RAW_BLOCK)
        block_id = parse_cid(request.match_info["cid"])
        if request.query.get("format") != "raw" and RAW_BLOCK not in request.headers.get("Accept", ""):
            raise Invalid(Reason.BAD_ARGUMENT, "only blocks are served: add ?format=raw")
        roots, is_shared = self._inventory.list_public_roots(block_id), self._replicator.downloads.is_shared(block_id)
        if not roots and not is_shared:
            self._admit(request, self._ordinary)
            raise Invalid(Reason.NOT_FOUND, "the gateway does not serve this block")
        is_urgent = is_shared or any(root in self._replicator.layout.urgent for root in roots)
        lane = self._urgent if is_urgent else self._ordinary
        client = name_client(request, self._address_header) if roots else self._admit(request, lane)
        response = web.StreamResponse(headers=BLOCK_HEADERS)
        try:
            async with lane.admit(client):
                block = await self._read_block(block_id, roots)
                lane.charge(client, len(block))
                self._replicator.downloads.traffic.labels(direction="sent").inc(len(block))
                response.content_length = len(block)
                await response.prepare(request)
                await response.write_eof(block)  # within the slot, which limits the blocks in memory
        except (TimeoutError, ConnectionError):
            if request.transport is not None:
                request.transport.abort()
        return response

    async def _read_block(self, block_id: BlockId, roots: list[BlockId]) -> bytes:
        block = await self._inventory.store.find_block(block_id)
        if block is None:
            for root in roots:
                self._replicator.note_lost(root)
            raise Invalid(Reason.NOT_FOUND, "the gateway's store lacks this block")
        return block

    def _admit(self, request: web.Request, lane: Lane) -> str:
        """Rate-limit a request, and return its client. Raises Retry while the gateway does not know what it holds."""
        client = name_client(request, self._address_header)
        lane.requests.take(client)
        if not self._replicator.is_ready:
            raise Retry(Reason.UNAVAILABLE, "the gateway is starting")
        return client
