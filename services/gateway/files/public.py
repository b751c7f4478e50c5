"""The routes of the gateway's public port that read files. They never make the gateway ask its peers.

    GET /v1/files/{cid}           200 {"bytes": …, "public": …} if the gateway holds the whole file,
                                  206 {} if it holds only some blocks of a file that an open task needs
    GET /v1/names/{project}       the CIDs of a project, for a peer whose node lacks its logs
    GET /ipfs/{cid}?format=raw    one block of a file that the chain names

Only finished projects have quotas. A deadline may depend on any other request, and its sender may share an address with
an attacker, so those requests take turns instead.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import Final

import msgspec
from aiohttp import web

from services.gateway.files.names import NAMES_PATH
from services.gateway.files.replication import Replicator
from services.gateway.handlers import build_problem_response, parse_project_id
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.rate_limits.fair_semaphore import FairSemaphore
from zarathustra.runtime.rate_limits.per_client import RateLimiter, name_client, name_site
from zarathustra.runtime.web.problems import describe_problem
from zarathustra.runtime.web.raw_blocks import build_block_response, wants_raw_block
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.fetch import PROBE_CID

HOUR: Final = 3_600.0
MAX_READING: Final = 8  # requests to the store, which the operator's own services need too
READ_SECONDS: Final = 15.0  # with the wait for a turn; clients give up after 20 s of silence
MAX_SENDING: Final = 128  # blocks of at most 2 MiB; stops slow readers from filling the memory
SEND_SECONDS: Final = 600.0
MIN_CHARGE_BYTES: Final = 16 << 10  # so that the byte limits also limit the number of tiny responses
EVERYBODY: Final = "all"
TAKEN_DOWN: Final = "the gateway has taken this file down"


class Sending:
    """Limits the responses in memory, without ever refusing one: it ends the oldest of the client that has the most."""

    def __init__(self) -> None:
        self._clients: dict[asyncio.Timeout, str] = {}  # oldest first

    @asynccontextmanager
    async def hold(self, client: str) -> AsyncIterator[None]:
        """Hold a slot. Raises TimeoutError if it is lost or held for too long."""
        if len(self._clients) >= MAX_SENDING:
            held = Counter(self._clients.values())
            oldest = max(self._clients, key=lambda deadline: held[self._clients[deadline]])
            del self._clients[oldest]
            if not oldest.expired():
                oldest.reschedule(0)
        async with asyncio.timeout(SEND_SECONDS) as deadline:
            self._clients[deadline] = client
            try:
                yield
            finally:
                self._clients.pop(deadline, None)


class PublicFiles:
    """Handlers of the routes that read files. The two byte limits are hourly, per address and in all."""

    def __init__(
        self, replicator: Replicator, address_header: str | None, *, download_bytes: int, traffic_bytes: int
    ) -> None:
        self._replicator = replicator
        self._inventory = replicator.site.inventory
        self._address_header = address_header
        self._address_bytes = RateLimiter(download_bytes, window_seconds=HOUR)
        self._total_bytes = RateLimiter(traffic_bytes, window_seconds=HOUR)
        self._reading = FairSemaphore(MAX_READING)
        self._sending = Sending()

    def build_routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/files/{cid}", self.on_lookup),
            web.get(f"{NAMES_PATH}/{{project}}", self.on_names),
            web.get("/ipfs/{cid}", self.on_block),
        ]

    async def on_lookup(self, request: web.Request) -> web.Response:
        """Say whether the gateway holds a file. Peers count a 404 and a 206 towards the file's absence."""
        root, inventory = parse_cid(request.match_info["cid"]), self._inventory
        self._validate_ready()
        is_urgent, is_informed = root in self._replicator.layout.urgent, self._replicator.is_informed
        async with self._take_turn(request, is_urgent=is_urgent):
            file = await inventory.add(root) if inventory.is_pinned(root) else inventory.files.get(root)
            may_have = file is not None or is_urgent or not is_informed
            has_root = may_have and await self._find_block(root, [root] if file else []) is not None
        if has_root and file is not None:
            return web.json_response({"bytes": file.size, "public": inventory.is_public(root)})
        if root in self._replicator.takedown.listed:
            # Peers of all releases count only the reason `not_found`, whereas entrants upload again after any 404.
            return build_problem_response(describe_problem(Reason.TAKEN_DOWN, HTTPStatus.NOT_FOUND, TAKEN_DOWN))
        if not has_root:
            raise Invalid(Reason.NOT_FOUND, "the gateway does not hold this file")
        if not is_urgent:  # it may be whole, and named in a block that we have not seen
            raise Retry(Reason.UNAVAILABLE, "the gateway is behind the chain")
        return web.json_response({}, status=HTTPStatus.PARTIAL_CONTENT)

    async def on_names(self, request: web.Request) -> web.Response:
        """Return the CIDs that the chain has published for a project."""
        self._validate_ready()
        catalog = self._replicator.site.catalog
        history = catalog.projects.get(parse_project_id(request))
        if history is None:
            raise Invalid(Reason.NOT_FOUND, "the gateway does not know this project")
        return web.json_response(body=msgspec.json.encode(history.build_names(catalog.head)))

    async def on_block(self, request: web.Request) -> web.Response:
        """Serve one block of a public file, as a trustless IPFS gateway does."""
        cid = request.match_info["cid"]
        if not wants_raw_block(request) and (cid != PROBE_CID or "format" in request.query):
            raise Invalid(Reason.BAD_ARGUMENT, "only blocks are served: add ?format=raw")
        block = b"" if cid == PROBE_CID else await self._find_public_block(request, parse_cid(cid))
        if block is not None:
            return await self._send(request, block)
        block_id = parse_cid(cid)
        if not self._replicator.takedown.listed.isdisjoint([block_id, *self._inventory.get_roots(block_id)]):
            raise Invalid(Reason.TAKEN_DOWN, TAKEN_DOWN)  # IPFS clients take any 404 or 410 for absence
        if "only-if-cached" in request.headers.get("Cache-Control", ""):
            return web.Response(status=HTTPStatus.PRECONDITION_FAILED)
        raise Invalid(Reason.NOT_FOUND, "the gateway does not serve this block")

    async def _find_public_block(self, request: web.Request, block_id: BlockId) -> bytes | None:
        self._validate_ready()
        layout, is_shared = self._replicator.layout, self._replicator.downloads.is_shared(block_id)
        roots = self._inventory.list_public_roots(block_id)
        if not roots and not is_shared:
            return None
        is_metered = not is_shared and all(root in layout.finished for root in roots)
        if is_metered:
            self._charge(request, MIN_CHARGE_BYTES)
        async with self._take_turn(request, is_urgent=is_shared or any(root in layout.urgent for root in roots)):
            block = await self._find_block(block_id, roots)
        if is_metered and block is not None:
            self._charge(request, max(0, len(block) - MIN_CHARGE_BYTES))
        return block

    async def _find_block(self, block_id: BlockId, roots: list[BlockId]) -> bytes | None:
        block = await self._inventory.store.find_block(block_id)
        for root in roots if block is None else ():
            self._replicator.note_lost(root)
        return block

    async def _send(self, request: web.Request, block: bytes) -> web.Response:
        response = build_block_response(request, block)
        response.headers["Access-Control-Allow-Origin"] = "*"
        try:
            async with self._sending.hold(self._name_site(request)):
                await response.prepare(request)
                await response.write_eof()
        except TimeoutError, ConnectionError:
            if request.transport is not None:
                request.transport.abort()
        self._replicator.downloads.traffic.labels(direction="sent").inc(response.body_length)
        return response

    @asynccontextmanager
    async def _take_turn(self, request: web.Request, *, is_urgent: bool) -> AsyncIterator[None]:
        """Wait for access to the store. Addresses take turns, and each has a separate queue for open tasks."""
        try:
            async with asyncio.timeout(READ_SECONDS), self._reading.take(1, (self._name_site(request), is_urgent)):
                if request.transport is None:  # otherwise closed connections could fill the queue
                    raise Invalid(Reason.INCOMPLETE_REQUEST, "the client has disconnected")
                yield
        except TimeoutError as error:
            raise Retry(Reason.UNAVAILABLE, "the gateway is busy") from error

    def _charge(self, request: web.Request, size: int) -> None:
        self._total_bytes.validate(EVERYBODY, size)
        self._address_bytes.take(name_client(request, self._address_header), size)
        self._total_bytes.take(EVERYBODY, size)

    def _name_site(self, request: web.Request) -> str:
        return name_site(name_client(request, self._address_header))

    def _validate_ready(self) -> None:
        if not self._replicator.is_ready:
            raise Retry(Reason.UNAVAILABLE, "the gateway is starting")
