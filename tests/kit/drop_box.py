"""Runs the upload service over HTTP, against any chain and store."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from services.gateway.competitions import Competitions
from services.gateway.handlers import Quotas, UploadHandlers, build_middleware
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Address
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.store.port import ArtefactReader, ArtefactWriter

FREE: Final = Quotas(RateLimiter(1_000), RateLimiter(1 << 30), RateLimiter(1 << 30), address_header="X-Real-IP")


@asynccontextmanager
async def serve_drop_box(
    rpc: Rpc,
    deployment: Deployment,
    artefacts: ArtefactReader,
    writer: ArtefactWriter,
    *,
    quotas: Quotas = FREE,
    owners: tuple[Address, ...] = (),
) -> AsyncIterator[tuple[str, Runtime]]:
    """Serve the production handlers. Yields the URL and the runtime, which holds the metrics."""
    runtime = Runtime("gateway")
    market, competitions = MarketReader(rpc, deployment), Competitions(rpc, deployment, artefacts)
    box = UploadHandlers(market.fetch_project, artefacts, writer, quotas, competitions=competitions, owners=owners)
    middlewares = [build_middleware(runtime.metrics)]
    app = build_app(runtime.health, runtime.metrics, box.build_routes(), middlewares=middlewares)
    async with serve_http(app, "127.0.0.1:0") as port:
        yield f"http://127.0.0.1:{port}", runtime
