"""Converts block numbers to dates."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts, state
from services.portal.projection.views import to_time

SLOT_SECONDS: Final = 12.0  # Ethereum's block time, assumed until the portal has measured one
MAX_SECONDS: Final = 100 * 365 * 86_400  # an owner can choose a block so far away that no datetime holds it


@dataclass(frozen=True)
class ChainClock:
    """The newest block, its time, and the average block time. The first two are None until a block is indexed."""

    block: int | None = None
    block_at: datetime | None = None
    block_seconds: float = SLOT_SECONDS

    def estimate(self, block: int) -> datetime | None:
        """Estimate the time of a past or future block; None if it is a century away, or no block is indexed yet."""
        if self.block is None or self.block_at is None:
            return None
        seconds = (block - self.block) * self.block_seconds
        return self.block_at + timedelta(seconds=round(seconds)) if abs(seconds) < MAX_SECONDS else None


async def read_clock(connection: AsyncConnection) -> ChainClock:
    """Load the newest block, and the average block time since the first indexed event."""
    block, block_ms = (await connection.execute(select(state.c.block_number, state.c.block_ms))).one()
    if block is None or block_ms is None:
        return ChainClock()
    query = select(facts.c.block_number, facts.c.time_ms).where(facts.c.block_number.is_not(None), facts.c.is_live)
    first = (await connection.execute(query.order_by(facts.c.sequence).limit(1))).first()
    if first is None or first.block_number >= block or first.time_ms >= block_ms:
        return ChainClock(block, to_time(block_ms))
    return ChainClock(block, to_time(block_ms), (block_ms - first.time_ms) / 1_000 / (block - first.block_number))
