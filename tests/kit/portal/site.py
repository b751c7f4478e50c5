"""Runs the portal over HTTP, with the in-memory bus and an SQLite database."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

import aiohttp

from services.indexer.handlers import build_event_record
from services.portal import artefacts, relayers
from services.portal.projection import follow
from services.portal.projection.database import Database, open_database
from services.portal.projection.follow import TOPICS
from services.portal.settings import Settings
from services.portal.wiring import build_portal
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.portal.market import MarketChain
from tests.kit.waiting import until
from zarathustra.bus.memory import MemoryBroker
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.reorgs import TimedRecord
from zarathustra.runtime.http import build_app, serve_http
from zarathustra.runtime.lifecycle import Runtime, now_ms
from zarathustra.store.memory import MemoryStore

SHORT_S = 0.05  # polling interval of background jobs, short so that tests do not wait
ENOUGH = 1_000_000  # requests per minute; `Site.wait_for` polls rapidly


@dataclass
class Site:
    """A running portal, and the bus and the store that it reads."""

    url: str
    session: aiohttp.ClientSession
    broker: MemoryBroker
    store: MemoryStore
    runtime: Runtime
    database: Database

    def publish(self, records: Sequence[TimedRecord]) -> None:
        """Publish events on the bus, as the indexer does."""
        for record in records:
            self.broker.append(build_event_record(record))

    async def ask(self, path: str, **options: Any) -> tuple[int, Mapping[str, str], bytes]:
        """Send a GET request and return the status, headers and body."""
        async with self.session.get(self.url + path, **options) as response:
            return response.status, response.headers, await response.read()

    async def wait_for(self, path: str, text: str) -> bytes:
        """Poll `path` until the response contains `text`, and return its body.

        Each poll holds the write lock. During a write, a response can mix two states, or be newer than a cached one.
        """
        found = b""

        async def is_there() -> bool:
            nonlocal found
            async with self.database.write():
                _, _, found = await self.ask(path)
            return text.encode() in found

        try:
            await until(is_there)
        except TimeoutError:
            content = found.decode(errors="replace").rpartition("<main")[2]
            raise AssertionError(f"{path} never had {text!r}: {content}") from None
        return found


@asynccontextmanager
async def open_site(
    directory: Path,
    chain: MarketChain,
    *,
    store: Any = None,
    deployment: Deployment = DEPLOYMENT,
    rpc: Rpc | None = None,
    record: DeploymentRecord | None = None,
    poll_s: float = SHORT_S,
    **settings: Any,
) -> AsyncIterator[Site]:
    """Run a portal with the events of `chain`. More can be published later. `store` is any artefact reader."""
    broker, store, runtime = MemoryBroker(now_ms=now_ms), store or MemoryStore(), Runtime("portal")
    for topic in TOPICS:
        broker.create_topic(topic)
    chosen = Settings(
        kafka_bootstrap_servers="",
        deployment_file=directory,
        ipfs_api_url="",
        **{"requests_per_minute": ENOUGH, **settings},
    )
    async with (
        open_database(f"sqlite:///{directory}/portal.sqlite") as database,
        broker.consumer(group=None, topics=TOPICS) as consumer,
        aiohttp.ClientSession() as session,
    ):
        portal = build_portal(chosen, runtime, deployment, database, consumer, store, rpc=rpc, record=record)
        app = build_app(runtime.health, runtime.metrics, portal.routes, middlewares=portal.middlewares)
        async with serve_http(app, "127.0.0.1:0") as port:
            site = Site(f"http://127.0.0.1:{port}", session, broker, store, runtime, database)
            site.publish(chain.records)
            with (
                patch.object(artefacts, "POLL_SECONDS", poll_s),
                patch.object(relayers, "POLL_SECONDS", 4 * SHORT_S),
                patch.object(follow, "FETCH_SECONDS", SHORT_S),
            ):
                async with running(runtime, portal.jobs):
                    yield site


@asynccontextmanager
async def running(runtime: Runtime, jobs: Any) -> AsyncIterator[None]:
    """Run a service's background jobs for the duration of the block."""
    task = asyncio.create_task(runtime.run_jobs(jobs))
    try:
        yield
    finally:
        runtime.stop.set()
        await task
