"""Runs complete gateways in this event loop, each with its own store, for the operators of a test market."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp

from devnet.parts.ports import find_free_port
from services.gateway.settings import Settings
from services.gateway.wiring import start
from tests.kit.chain.market import OPERATOR_KEYS, TestMarket
from tests.kit.store.stores import serve_store
from tests.kit.waiting import until
from zarathustra.chain.deployments.deployment import dump_record
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.core.types import Address, OperatorId
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import Secret


@dataclass
class GatewaySite:
    """One operator's gateway and store. Its store's garbage collection spares no unpinned block."""

    operator: OperatorId
    folder: Path
    rpc_url: str
    session: aiohttp.ClientSession
    settings: dict[str, Any]
    url: str = field(default_factory=lambda: f"http://127.0.0.1:{find_free_port()}")
    private_url: str = field(default_factory=lambda: f"http://127.0.0.1:{find_free_port()}")
    store_url: str = ""
    runtime: Runtime = field(default_factory=lambda: Runtime("gateway"))
    _stack: AsyncExitStack = field(default_factory=AsyncExitStack)

    async def start(self, store_name: str = "store") -> None:
        """Start the site. Another `store_name` gives it an empty store."""
        directory = self.folder / f"{store_name}-{self.operator.hex()}"
        self.store_url = await self._stack.enter_async_context(serve_store(directory, keep_seconds=-1))
        settings = Settings(
            eth_rpc_urls=Secret(self.rpc_url),
            deployment_file=self.folder / "deployment.json",
            ipfs_api_url=self.store_url,
            http_listen=self.private_url.removeprefix("http://"),
            public_listen=self.url.removeprefix("http://"),
            operators=(Address(self.operator),),
            peer_networks=("127.0.0.0/8",),
            poll_seconds=0.2,
            **self.settings,
        )
        self.runtime = Runtime("gateway")
        running = asyncio.create_task(start(settings, self.runtime))
        self._stack.push_async_callback(asyncio.wait_for, running, None)
        self._stack.callback(self.runtime.stop.set)
        await until(lambda: running.done() or (self.runtime.has_begun and self.runtime.health.is_ready))
        if running.done():
            running.result()

    async def stop(self) -> None:
        await self._stack.aclose()

    async def call(self, path: str, body: bytes | None = None) -> tuple[int, Any]:
        """Send a GET, or a POST if there is a body, to the public port. JSON responses are decoded."""
        async with self.session.request("GET" if body is None else "POST", self.url + path, data=body) as response:
            content = await response.read()
            return response.status, json.loads(content) if "json" in response.content_type else content

    async def list_pins(self) -> dict[str, str]:
        async with self.session.post(f"{self.store_url}/api/v0/pin/ls?names=true") as response:
            return {cid: pin["Name"] for cid, pin in (await response.json())["Keys"].items()}

    async def collect_garbage(self) -> None:
        async with self.session.post(f"{self.store_url}/api/v0/repo/gc", raise_for_status=True):
            pass


@asynccontextmanager
async def open_sites(
    market: TestMarket, rpc_url: str, folder: Path, **settings: Any
) -> AsyncIterator[list[GatewaySite]]:
    """Publish and start a gateway for each of the market's operators."""
    (folder / "deployment.json").write_text(dump_record(market.record))
    async with aiohttp.ClientSession() as session, AsyncExitStack() as stack:
        sites = [GatewaySite(keys.operator_id, folder, rpc_url, session, settings) for keys in OPERATOR_KEYS]
        for site in sites:
            await GatewaysContract(market.owner, market.deployment).set_url(site.operator, site.url)
        for site in sites:
            stack.push_async_callback(site.stop)
            await site.start()
        yield sites
