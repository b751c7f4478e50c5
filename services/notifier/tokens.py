"""The symbols and decimals of the tokens that messages name amounts in."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.types import Address

TIMEOUT_S: Final = 5.0
RETRY_MS: Final = 60_000  # so that a node that is down does not delay every message by the timeout

FetchToken = Callable[[Address], Awaitable[Token]]


class Tokens:
    """A cache of tokens. One that cannot be read has no symbol, so no message ever waits for a node.

    Its size is bounded, because the contracts accept only tokens that the network's administrators have listed.
    """

    def __init__(self, fetch: FetchToken | None = None, now_ms: Callable[[], int] = lambda: 0) -> None:
        self._fetch = fetch
        self._now_ms = now_ms
        self._known = {ETH.address: ETH}
        self._retry_at: dict[Address, int] = {}

    def get(self, address: Address) -> Token:
        return self._known.get(address) or Token(address)

    async def learn(self, address: Address) -> None:
        """Read a token from the chain, unless it is known or was tried a moment ago."""
        if self._fetch is None or self.get(address).symbol or self._now_ms() < self._retry_at.get(address, 0):
            return
        self._retry_at[address] = self._now_ms() + RETRY_MS
        with suppress(Retry, Invalid, TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                self._known[address] = await self._fetch(address)
