"""Converts block numbers to dates."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise
from math import ceil
from typing import Final

from sqlalchemy import select, true
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import facts, state
from services.portal.projection.views import to_time

SLOT_SECONDS: Final = 12.0  # Ethereum's block time, assumed until the portal has measured one
MAX_SECONDS: Final = 100 * 365 * 86_400  # an owner can choose a block so far away that no datetime holds it
RECENT_EVENTS: Final = 64
MISSED_SLOTS: Final = 0.05  # as a share of a span
MIN_SPAN_BLOCKS: Final = 32  # timestamps are whole seconds, so a shorter span is too imprecise
MIN_SHORT_SPAN_BLOCKS: Final = 4  # enough for a block time that is rounded up to whole seconds

_EVENTS: Final = select(facts).where(facts.c.block_number.is_not(None), facts.c.is_live)
_FIRST: Final = _EVENTS.order_by(facts.c.sequence).limit(1).subquery()
_RECENT: Final = _EVENTS.with_only_columns(facts.c.block_number, facts.c.time_ms).order_by(facts.c.sequence.desc())
_BLOCKS: Final = select(state.c.block_number, state.c.block_ms, _FIRST.c.block_number, _FIRST.c.time_ms).join_from(
    state, _FIRST, true(), isouter=True
)


@dataclass(frozen=True)
class ChainClock:
    """The newest block, its time, and the usual block time. The first two are None until a block is indexed."""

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
    """Load the newest block, and measure the block time between indexed events.

    The fastest span counts, because the others may include an outage, which would make every period look longer.
    """
    block, block_ms, first_block, first_ms = (await connection.execute(_BLOCKS)).one()
    if block is None or block_ms is None:
        return ChainClock()
    if first_block is None or first_block >= block or first_ms >= block_ms:
        return ChainClock(block, to_time(block_ms))
    times = dict((await connection.execute(_RECENT.limit(RECENT_EVENTS))).all())
    times |= {first_block: first_ms, block: block_ms}
    spans = [(start, end) for start, end in pairwise(sorted(times)) if end - start >= MIN_SPAN_BLOCKS]
    intervals_ms = [(times[end] - times[start]) / (end - start) for start, end in ((first_block, block), *spans)]
    # A young or busy chain may have no long span since its last outage.
    starts = [start for start in times if block - start >= MIN_SHORT_SPAN_BLOCKS]
    intervals_ms += [1_000 * ceil((block_ms - times[start]) / (block - start) / 1_000) for start in starts]
    seconds = min(ms for ms in intervals_ms if ms > 0) / 1_000
    is_whole = seconds % 1 < MISSED_SLOTS * seconds  # slots last whole seconds, but a short span may have missed one
    return ChainClock(block, to_time(block_ms), seconds // 1 if is_whole else seconds)
