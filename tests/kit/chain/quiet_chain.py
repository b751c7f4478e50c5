"""A private chain that skips any number of empty blocks at once: anvil behind the chain service's request handler."""

import gzip
import json
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
from aiohttp import web

from devnet.parts.anvil import Anvil
from services.chain.handlers import MAX_BODY_BYTES, RpcHandler
from services.chain.settings import Settings
from zarathustra.chain.deployments.fitness import TESTED_BLOCKS
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.runtime.http import serve_http

YEAR_BLOCKS = 7_900_000


class QuietChain:
    """Stands in for geth. `url` has a visitor's limits, and `calls` counts its calls. `internal_url` has neither."""

    def __init__(self, anvil: Anvil, rpc: HttpRpc, session: aiohttp.ClientSession) -> None:
        self.rpc, self.calls = rpc, Counter()
        self.url = self.internal_url = ""
        self._anvil, self._session = anvil, session
        self._skipped, self._empty_block = range(0), {}

    async def skip(self, blocks: int) -> None:
        """Raise the block number once, for the contracts too. The clock stays, so that it matches the clients'."""
        await self.rpc.call("evm_mine")
        self._empty_block = await self.rpc.call("eth_getBlockByNumber", "latest", False)
        state = json.loads(gzip.decompress(bytes.fromhex((await self.rpc.call("anvil_dumpState"))[2:])))
        head = state["best_block_number"]
        (block,) = (one for one in state["blocks"] if one["header"]["number"] == hex(head))
        block["header"]["number"] = state["block"]["number"] = hex(head + blocks)
        state |= {"best_block_number": head + blocks, "blocks": [block], "transactions": [], "accounts": {}}
        await self.rpc.call("anvil_loadState", "0x" + json.dumps(state).encode().hex())
        await self.rpc.call("anvil_mine", hex(TESTED_BLOCKS))
        self._skipped = range(head + 1, head + blocks)

    async def exchange(self, request) -> bytes:
        if isinstance(request, list):
            return b"[" + b",".join([await self.exchange(call) for call in request]) + b"]"
        tag = request["params"][0] if request["method"] == "eth_getBlockByNumber" else ""
        if tag.startswith("0x") and int(tag, 16) in self._skipped:
            return json.dumps({"id": request["id"], "result": self._build_skipped_block(int(tag, 16))}).encode()
        async with self._session.post(self._anvil.url, json=request) as response:
            return await response.read()

    def _build_skipped_block(self, number: int) -> dict:
        time = int(self._empty_block["timestamp"], 16) - Settings.block_seconds * (self._skipped.stop - number)
        hashes = {"hash": f"0x{number:064x}", "parentHash": f"0x{number - 1:064x}"}
        return self._empty_block | {"number": hex(number), "timestamp": hex(time), **hashes}

    @web.middleware
    async def as_visitor(self, request: web.Request, handler) -> web.StreamResponse:
        request = request.clone(headers={**request.headers, Settings.client_address_header: "192.0.2.1"})
        body = await request.json()
        self.calls.update(call["method"] for call in (body if isinstance(body, list) else [body]))
        return await handler(request)


@asynccontextmanager
async def open_quiet_chain(folder: Path) -> AsyncIterator[QuietChain]:
    async with (
        Anvil(slots_in_an_epoch=1, log_file=folder / "anvil.log") as anvil,
        HttpRpc([anvil.url], timeout_s=120) as rpc,
        aiohttp.ClientSession() as session,
    ):
        await rpc.call("anvil_setBlockTimestampInterval", Settings.block_seconds)
        rpc.keeps_all_logs = True  # anvil itself has no headers for the skipped blocks
        chain = QuietChain(anvil, rpc, session)
        routes = RpcHandler(chain, Settings(data_dir=folder, chain_id=anvil.chain_id)).build_routes()
        public = web.Application(middlewares=[chain.as_visitor], client_max_size=MAX_BODY_BYTES)
        public.add_routes(routes)
        (internal := web.Application()).add_routes(routes)
        async with serve_http(public, "127.0.0.1:0") as port, serve_http(internal, "127.0.0.1:0") as internal_port:
            chain.url, chain.internal_url = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{internal_port}"
            yield chain
