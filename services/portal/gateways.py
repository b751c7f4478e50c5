"""Serves the directory of operators' gateways to the wallet script, which uploads to them."""

import asyncio
import math
from typing import Final

from aiohttp import web

from zarathustra.chain.gateways import GatewaysReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.gateways.directory import Directory, fetch_directory

CACHE_SECONDS: Final = 10.0  # stops visitors from using up the RPC node's quota


class GatewayList:
    """The handler of `/gateways.json`. It reads the chain on demand."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._sets, self._urls = ChainTaskReader(rpc, deployment), GatewaysReader(rpc, deployment)
        self._center = f"0x{deployment.attestation_center.hex()}"
        self._directory, self._expiry = Directory(), -math.inf
        self._reading = asyncio.Lock()

    async def on_list(self, _request: web.Request) -> web.Response:
        async with self._reading:
            if (now := asyncio.get_running_loop().time()) >= self._expiry:
                self._directory = await fetch_directory(self._sets, self._urls.fetch_urls)
                self._expiry = now + CACHE_SECONDS
        peers = [
            {
                "url": peer.url,
                "host": peer.host,
                "stakes": {f"0x{key.hex()}": str(wei) for key, wei in peer.stakes.items()},
            }
            for peer in self._directory.peers
        ]
        document = {"attestationCenter": self._center, "totalStake": str(self._directory.total_stake), "peers": peers}
        return web.json_response(document, headers={"Cache-Control": "no-store"})
