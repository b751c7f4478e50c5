"""The stores that the conformance suite tests: in-memory, embedded over HTTP, and Kubo."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from aiohttp import web

from services.store.handlers import DEFAULT_KEEP_SECONDS, MIDDLEWARES, build_routes
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.gateways.uploads import FORMATS_PATH
from zarathustra.operator.input_store import MIN_ROOM_BYTES
from zarathustra.runtime.health import Health
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.store.blocks import DirectoryBlocks
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.fetch import Fetcher, FetchLimits
from zarathustra.store.memory import MemoryStore
from zarathustra.store.port import ArtefactSource, ArtefactWriter
from zarathustra.store.space import SpaceLimits
from zarathustra.store.unixfs import MAX_BLOCK_BYTES
from zarathustra.store.writer import Writer
from zarathustra.telemetry.metrics import Metrics

NODES = ("embedded", pytest.param("kubo", marks=pytest.mark.slow))
KINDS = ("memory", *NODES)
LIMITS = FetchLimits(block_seconds=10, total_seconds=60)
# With less free disk space than its quota, a store's capacity changes whenever another process writes a file.
SPACE = SpaceLimits(quota_bytes=MIN_ROOM_BYTES + (1 << 30), min_free_bytes=0)


@dataclass(frozen=True)
class Store:
    """A reader and a writer for one operator's store node. The reader queries only that node.

    `elsewhere` is a second node, from which only the writer may copy.
    """

    reader: ArtefactSource
    writer: ArtefactWriter
    elsewhere: MemoryStore


@asynccontextmanager
async def open_store(request: pytest.FixtureRequest, directory: Path) -> AsyncIterator[Store]:
    """Open the store that a fixture's parameter from KINDS names."""
    if request.param == "memory":
        elsewhere = MemoryStore()
        own = MemoryStore(source=elsewhere)
        yield Store(own, own, elsewhere)
        return
    async with open_node(request, directory) as url, Fetcher([rpc_endpoint(url)], limits=LIMITS) as reader:
        elsewhere = MemoryStore()
        yield Store(reader, Writer(url, source=elsewhere), elsewhere)


@asynccontextmanager
async def open_node(request: pytest.FixtureRequest, directory: Path) -> AsyncIterator[str]:
    """Open the store node that a fixture's parameter from NODES names, and yield its RPC URL."""
    if request.param == "kubo":
        yield request.getfixturevalue("kubo_url")
        return
    async with serve_store(directory) as url:
        yield url


@asynccontextmanager
async def serve_store(
    directory: Path, limits: SpaceLimits = SPACE, *, keep_seconds: float = DEFAULT_KEEP_SECONDS
) -> AsyncIterator[str]:
    """Run the embedded store in this event loop, with its production handlers, and yield its URL.

    It also lists the formats, so that a test which only publishes a competition can name it as the upload service.
    """

    async def on_formats(_: web.Request) -> web.Response:
        return web.json_response({"formats": KNOWN_FORMATS})

    with DirectoryBlocks(directory, limits) as blocks:
        app = build_app(
            Health(),
            Metrics("store"),
            [*build_routes(blocks, keep_seconds=keep_seconds), web.get(FORMATS_PATH, on_formats)],
            middlewares=MIDDLEWARES,
            max_body_bytes=MAX_BLOCK_BYTES,
        )
        async with serve_http(app, "127.0.0.1:0") as port:
            yield f"http://127.0.0.1:{port}"
