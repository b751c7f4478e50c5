"""Decides which of the relayer's transactions may be pending at the same time."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from zarathustra.chain.sending.transactions import Sender


class Turns:
    """Readers-writer lock for the account's nonces. Registrations share a turn, and any other call has its own.

    A claim or reveal thus gets the lowest free nonce, and replaces a registration that is stuck at its price limit.
    Each turn has a new sender, which reads its nonce from the chain, so the key's owner can use it in between.
    """

    def __init__(self, open_sender: Callable[[], Sender]) -> None:
        self._open_sender = open_sender
        self._account = asyncio.Lock()
        self._exclusive = asyncio.Lock()  # so that registrations wait for one other call, however many are due
        self._joining = asyncio.Lock()
        self._shared_sender = open_sender()
        self._sharing = 0

    @asynccontextmanager
    async def take(self) -> AsyncIterator[Sender]:
        """Wait until nothing else is being sent."""
        async with self._exclusive, self._account:
            yield self._open_sender()

    @asynccontextmanager
    async def share(self) -> AsyncIterator[Sender]:
        """Join the current shared turn, or wait for the next."""
        async with self._joining:
            if not self._sharing:
                self._shared_sender = self._open_sender()
                await self._account.acquire()
            self._sharing += 1
        try:
            yield self._shared_sender
        finally:
            self._sharing -= 1
            if not self._sharing:
                self._account.release()
