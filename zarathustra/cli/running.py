"""Run a command's async code against a network, read-only or with the user's key."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager

from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.types import Address
from zarathustra.sdk.network.client import Client, Reader, open_client, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.signing.keys import EcdsaSecretKey


def read[T](network: Network, work: Callable[[Reader], Awaitable[T]]) -> T:
    """Run the async callback `work` with a read-only connection to the network, and return its result."""
    return run_with(open_reader(network), work)


def read_token(network: Network, address: Address) -> Token:
    """Return the token at an address, in order to read or show its amounts. ETH needs no connection."""
    return ETH if address == ETH.address else read(network, lambda reader: reader.tokens.fetch(address))


def act[T](network: Network, key: EcdsaSecretKey, work: Callable[[Client], Awaitable[T]]) -> T:
    """Run the async callback `work` with a client that signs transactions with `key`, and return its result."""
    return run_with(open_client(network, key), work)


def run_with[C, T](opening: AbstractAsyncContextManager[C], work: Callable[[C], Awaitable[T]]) -> T:
    """Enter an async context manager, run `work` with its value, and return the result."""

    async def enter_and_run() -> T:
        async with opening as opened:
            return await work(opened)

    return asyncio.run(enter_and_run())
