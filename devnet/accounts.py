"""Funded accounts on a development network."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from devnet.network import Devnet
from zarathustra.sdk.network.client import Client, open_client
from zarathustra.sdk.network.config import Network
from zarathustra.signing.keys import EcdsaSecretKey

POLL_SECONDS = 0.2


@asynccontextmanager
async def open_account(devnet: Devnet, network: Network | None = None) -> AsyncIterator[Client]:
    """Open a client with a new, funded account. `network` overrides the devnet's own endpoints."""
    key = EcdsaSecretKey.generate()
    async with open_client(network or devnet.network, key, poll_seconds=POLL_SECONDS) as client:
        await devnet.fund(client.address)
        yield client
