"""The network of the alert drill: one operator and the website, behind a breakable RPC proxy, with real Prometheus."""

import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import aiohttp
from aiohttp import web
from rich.console import Console

from devnet.monitoring import ALERTS, start_prometheus
from devnet.network import Devnet, build_specs, run_devnet
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from tests.kit.kubernetes.prometheus import Prometheus
from zarathustra.runtime.http import serve_http

SPEEDUP: Final = 15  # of the rules' durations and windows; their thresholds stay as they are
UNIT_SECONDS: Final = {"m": 60, "h": 3_600, "d": 86_400}


@dataclass
class RpcProxy:
    """A proxy in front of the chain, which can fail or present an old block as the latest."""

    session: aiohttp.ClientSession
    node_url: str
    is_down: bool = False
    blocks_late: int = 0

    async def handle(self, request: web.Request) -> web.Response:
        if self.is_down:
            return web.Response(status=502)
        body = await request.text()
        if self.blocks_late:
            head = int((await self._send('{"jsonrpc": "2.0", "id": 1, "method": "eth_blockNumber"}'))["result"], 16)
            body = body.replace('"latest"', f'"{head - self.blocks_late:#x}"')
        return web.json_response(await self._send(body))

    async def _send(self, body: str) -> Any:
        async with self.session.post(self.node_url, data=body, headers={"Content-Type": "application/json"}) as sent:
            return await sent.json()


@dataclass
class Drill:
    devnet: Devnet
    proxy: RpcProxy
    prometheus: Prometheus

    async def list_alerts(self, query: str = 'ALERTS{alertstate="firing"}') -> set[str]:
        return {one["metric"]["alertname"] for one in await self.prometheus.ask(query)}

    async def ask_portal(self, path: str) -> tuple[int, str]:
        async with self.proxy.session.get(self.devnet.portal_url + path) as response:
            return response.status, await response.text()


@asynccontextmanager
async def open_drill(directory: Path, prometheus: str) -> AsyncIterator[Drill]:
    async with AsyncExitStack() as stack:
        proxy, app = RpcProxy(await stack.enter_async_context(aiohttp.ClientSession()), ""), web.Application()
        app.router.add_post("/", proxy.handle)
        url = f"http://127.0.0.1:{await stack.enter_async_context(serve_http(app, '127.0.0.1:0'))}"

        def choose_specs(devnet: Devnet) -> list[ProcessSpec]:
            proxy.node_url = devnet.chain.url
            specs = build_specs(replace(devnet, network=replace(devnet.network, rpc_urls=(url,))))
            return [_poll_as_in_production(spec) for spec in specs if spec.name != "notifier"]

        network = run_devnet(
            directory, Progress(Console()), operator_count=1, choose_specs=choose_specs, has_relayer=True
        )
        devnet = await stack.enter_async_context(network)
        (rules := directory / "alerts.yaml").write_text(speed_up(ALERTS.read_text()))
        session = aiohttp.ClientSession(await start_prometheus(devnet, prometheus, rules=rules, interval="4s"))
        yield Drill(devnet, proxy, Prometheus(await stack.enter_async_context(session)))


def speed_up(rules: str) -> str:
    return re.sub(r"\b(\d+)([mhd])\b", lambda found: f"{int(found[1]) * UNIT_SECONDS[found[2]] // SPEEDUP}s", rules)


def _poll_as_in_production(spec: ProcessSpec) -> ProcessSpec:
    return replace(spec, environment={name: text for name, text in spec.environment.items() if "POLL" not in name})
