"""`GatewayPool`: a client's connection to the gateways that operators have published on chain."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from random import Random, SystemRandom
from typing import Final

from zarathustra.chain.gateways import GatewaysReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.ssrf import IpNetwork
from zarathustra.gateways.client import GatewayClient
from zarathustra.gateways.directory import Directory, fetch_directory

DIRECTORY_SECONDS: Final = 30.0  # a command can wait for weeks, during which operators come, move and leave


class GatewayPool:
    """A guarded HTTP client, and the cached directory of the gateways that it may talk to."""

    def __init__(
        self, client: GatewayClient, read_directory: Callable[[], Awaitable[Directory]], random: Random | None = None
    ) -> None:
        self.client = client
        self.random = random or SystemRandom()  # an operator must not know in advance who gets an upload
        self._read_directory = read_directory
        self._directory = Directory()
        self._expiry = -math.inf
        self._reading = asyncio.Lock()

    async def fetch_directory(self) -> Directory:
        """Return the directory. While no RPC node responds, return the last one, or raise Retry if there is none."""
        async with self._reading:
            now = asyncio.get_running_loop().time()
            if now >= self._expiry or not self._directory.peers:
                try:
                    self._directory = await self._read_directory()
                except Retry:
                    if not self._directory.peers:
                        raise
                self._expiry = now + DIRECTORY_SECONDS
            return self._directory


@asynccontextmanager
async def open_pool(
    rpc: Rpc,
    deployment: Deployment,
    *,
    may_be_local: bool = False,
    networks: Sequence[IpNetwork] = (),
    internal_urls: Mapping[str, str] | None = None,
) -> AsyncIterator[GatewayPool]:
    """Connect to a deployment's gateways, of which there may be none. The options are those of `GatewayClient`."""
    sets, urls = ChainTaskReader(rpc, deployment), GatewaysReader(rpc, deployment)

    async def read_directory() -> Directory:
        return Directory() if deployment.gateways is None else await fetch_directory(sets, urls.fetch_urls)

    domain = Domain(deployment.chain_id, deployment.attestation_center)
    async with GatewayClient(
        domain, may_be_local=may_be_local, networks=networks, internal_urls=internal_urls
    ) as client:
        yield GatewayPool(client, read_directory)
