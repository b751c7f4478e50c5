"""Schedules the relayer's steps on the block clock, because hosted RPC providers charge for every request.

Every step runs once in each round. A round starts after each write to the database, and then at every block for
AWAKE_SECONDS. After that, it takes a contract event, a reorg, a nearing deadline, unfinished work, or MAX_WAIT_SECONDS.
Steps always read the latest block, so the schedule decides only when they act, and never on which state.
"""

import asyncio
import math
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from services.relayer.competitions import MAX_CACHED, Competitions, Snapshot
from services.relayer.database import Database
from services.relayer.tables.catalog import Tables
from zarathustra.chain.sending.flights import GasTooExpensive
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import Phase
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockHash, BlockNumber, ProjectId
from zarathustra.operator.chain_state.head import MAX_IDLE_SECONDS, BlockClock, compute_idle_pause
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.system.loop_clock import get_time

MIN_POLL_SECONDS: Final = 0.01
AWAKE_SECONDS: Final = 180  # longer than a registration's confirmations
MAX_WAIT_SECONDS: Final = 600  # of the chain's time; balances, gas prices and tokens change without an event of ours
MAX_HEAD_SECONDS: Final = 600  # as in the portal's check of its own node
DEADLINE_DIVISOR: Final = 8  # a wait takes at most this fraction of the time to a deadline
CLOSED_SECONDS: Final = 3_600  # between reads of a closed competition, which only a dispute can change


def compute_next_read(snapshot: Snapshot) -> int:
    """Return the chain's time at which to read a competition again. Only two phases end without an event."""
    ends = {Phase.REGISTRATION: snapshot.competition.deadline, Phase.CLAIMS: snapshot.competition.claims_until}
    if snapshot.phase not in ends:
        return snapshot.now + MAX_WAIT_SECONDS
    return snapshot.now + min(MAX_WAIT_SECONDS, (ends[snapshot.phase] - snapshot.now) // DEADLINE_DIVISOR)


@dataclass
class Round:
    """The state that was read in one round, and the chain's time or block at which the next round is due."""

    started_at: float = field(default_factory=get_time)
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    snapshots: BoundedDict[ProjectId, Snapshot] = field(default_factory=lambda: BoundedDict(MAX_CACHED))
    blocks: set[tuple[BlockNumber, BlockHash]] = field(default_factory=set)
    until_time: float = math.inf
    until_block: float = math.inf
    has_failed: bool = False
    waits_for_gas: bool = False

    def watch(self, snapshot: Snapshot) -> None:
        """End the round when a snapshot gets old, or a reorg removes its block."""
        self.snapshots[snapshot.project_id] = snapshot
        self.blocks.add((snapshot.block, snapshot.block_hash))
        self.until_time = min(self.until_time, compute_next_read(snapshot))

    def note_failure(self, error: ZarathustraError) -> None:
        """Have a failed step tried again soon. One that waits for cheaper gas causes no extra round."""
        if isinstance(error, GasTooExpensive):
            self.waits_for_gas = True
        else:
            self.has_failed = True

    def end_by(self, block: int) -> None:
        self.until_block = min(self.until_block, block)


class Rounds:
    """Starts the rounds. Run `run` and `clock.run` as jobs."""

    def __init__(self, chain: Competitions, database: Database, runtime: Runtime, *, poll_seconds: float) -> None:
        self.poll_seconds = max(MIN_POLL_SECONDS, poll_seconds)
        self.clock = BlockClock(self._poll, poll_seconds=self.poll_seconds, fetch_has_events=self._fetch_has_news)
        self.current = Round()
        self._chain = chain
        self._database = database
        self._tables = Tables(database)
        self._runtime = runtime
        self._latest: Header | None = None

    @property
    def is_head_stale(self) -> bool:
        """Whether the node has stopped following the chain, so that deadlines would pass unnoticed."""
        return self._latest is not None and self._runtime.now_ms() / 1_000 > self._latest.timestamp_s + MAX_HEAD_SECONDS

    async def run(self) -> None:
        """Start rounds until cancelled."""
        head, changes, written_ms = self.clock.head, self._database.changes, self._runtime.now_ms()
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(self.poll_seconds):
                    await self.clock.wait_for_next(head)
            if self._database.changes != changes:
                written_ms = self._runtime.now_ms()
            if 0 <= self._runtime.now_ms() - written_ms < 1_000 * AWAKE_SECONDS:  # the clock may be set back
                await self.clock.wake()
            else:
                self.clock.rest()
            if (self.clock.head, self._database.changes) != (head, changes) or self._is_retry_due():
                head, changes = self.clock.head, self._database.changes
                self._start_round()

    async def wait_for_queue(self, current: Round) -> None:
        """Wait until a round ends, or for one poll if entries are queued, so that a stalled clock cannot lose them."""
        while not current.ended.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(self.poll_seconds):
                    await current.ended.wait()
            if not self.clock.is_idle and self._has_sendable_queue():
                return

    async def fetch_recent(self, project_id: ProjectId) -> Snapshot:
        """Return a competition as of this round. It can be one poll out of date, so use it only for display."""
        current, known = self.current, self._chain.get_last(project_id)
        if self._latest is None:
            return await self._chain.fetch(project_id)
        await self.clock.probe()
        is_closed = self._tables.competitions.is_closed(project_id)
        if known and is_closed and self._latest.timestamp_s < known.now + CLOSED_SECONDS:
            return known
        if (snapshot := current.snapshots.get(project_id)) is None:
            current.watch(snapshot := await self._chain.fetch(project_id))
        return snapshot

    def _is_retry_due(self) -> bool:
        delay = compute_idle_pause(self.poll_seconds, MAX_IDLE_SECONDS) if self.clock.is_idle else 0
        if get_time() < self.current.started_at + delay:
            return False
        return self.current.has_failed or self._has_sendable_queue()

    def _has_sendable_queue(self) -> bool:
        if self.current.waits_for_gas:
            return False
        return bool(self._tables.entries.count_queued() or self._tables.choices.count_queued())

    def _has_retry_between(self, start: int, end: int) -> bool:
        return any(table.has_retry_between(start, end) for table in (self._tables.models, self._tables.withdrawals))

    def _start_round(self) -> None:
        self.current.ended.set()
        self.current = Round()

    async def _poll(self) -> BlockNumber:
        """Read the head for the clock. Deadlines are checked against its time, because blocks can be days apart."""
        before, head = self._latest, await self._chain.fetch_head()
        self._latest = head
        if head.timestamp_s >= self.current.until_time or head.number >= self.current.until_block:
            self.clock.request_head()
        if before and self.clock.is_idle and self._has_retry_between(before.timestamp_s + 1, head.timestamp_s):
            self.clock.request_head()
        if before and head != before and head.number <= before.number and head.timestamp_s >= before.timestamp_s:
            self._start_round()  # a reorg without a higher block, which the clock takes for a lagging node
        return head.number

    async def _fetch_has_news(self, first: BlockNumber) -> bool:
        return await self._chain.fetch_has_changed(first, sorted(self.current.blocks))
