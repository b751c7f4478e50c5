"""The clients and limits that all parts of the relayer share."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Final

from services.relayer.competitions import Competitions, Snapshot
from services.relayer.database import Database
from services.relayer.policy import decline
from services.relayer.settings import Settings
from services.relayer.wallet import DAY, Wallet
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.relaying.messages import Digests
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.rate_limits.per_client import RateLimiter

MAX_CONCURRENT: Final = 16  # competitions that one job attends to at a time

Receive = Callable[[int], AbstractAsyncContextManager[bytes]]
"""Reads a request's body of at most this many bytes. Call it only after the request is authenticated."""


@dataclass(frozen=True)
class Context:
    """The relayer's settings, database, chain reader and account."""

    settings: Settings
    runtime: Runtime
    database: Database
    chain: Competitions
    wallet: Wallet

    @property
    def digests(self) -> Digests:
        return Digests(self.chain.deployment, self.wallet.address)

    @property
    def now(self) -> int:
        """This machine's Unix time, for rate limits. Deadlines use the chain's time."""
        return self.runtime.now_ms() // 1000

    async def attend(self, projects: Collection[ProjectId], step: Callable[[Snapshot], Awaitable[None]]) -> None:
        """Run a step for each competition, so that a failure or delay in one does not hold up the others."""
        if not projects:
            return
        slots, head = asyncio.Semaphore(MAX_CONCURRENT), await self.chain.fetch_head()

        async def run(project_id: ProjectId) -> None:
            try:
                async with slots:
                    await step(await self.chain.fetch(project_id, head))
            except ZarathustraError as error:
                self.runtime.log.warning("Step failed", step=step.__name__, project_id=project_id, error=str(error))

        await asyncio.gather(*map(run, projects))


class DailyQuota:
    """Limits one kind of request per IP address and day."""

    def __init__(self, limit: int, what: str) -> None:
        self._limiter = RateLimiter(limit, window_seconds=DAY)
        self._message = f"the relayer takes {limit} {what} a day from one address"

    def take(self, client: str) -> None:
        """Count a request. Raises Invalid(RELAYER_DECLINED) beyond the limit."""
        try:
            self._limiter.take(client)
        except Invalid as error:
            raise decline(self._message) from error
