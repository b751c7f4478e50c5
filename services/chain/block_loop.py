"""The loop that adds a block at each interval, and waits out a full disk or a wrong clock."""

from typing import Final

from services.chain.outages import DAY, ClockGuard, validate_disk
from services.chain.producer import Producer
from services.chain.settings import Settings
from zarathustra.chain.calls import fetch_head
from zarathustra.core.errors import Outage
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

BLOCKS: Final = "blocks"


class BlockLoop:
    """Produces the chain's blocks. `outage` says why it has stopped, and is None while it runs."""

    def __init__(self, producer: Producer, clock: ClockGuard, settings: Settings, runtime: Runtime) -> None:
        self.outage: Outage | None = None
        self._producer = producer
        self._clock = clock
        self._settings = settings
        self._runtime = runtime
        self._longest_gap_s, self._gap_ended_s = 0, 0
        self._gap = runtime.metrics.gauge("time_gap_seconds", "Longest time between two blocks, kept for a day")
        self._lead = runtime.metrics.gauge("time_lead_seconds", "Time by which the latest block is ahead of the clock")

    async def run(self) -> None:
        """Take a step at each multiple of BLOCK_SECONDS, until the service stops."""
        runtime, interval = self._runtime, self._settings.block_seconds
        while True:
            runtime.note_turn(BLOCKS)
            await pause(runtime.stop, interval - runtime.now_ms() / 1_000 % interval)
            if runtime.stop.is_set():
                return
            await self.step()

    async def step(self) -> None:
        """Add a block, unless there is an outage. Raises Retry if geth or the disk fails."""
        head, now_s = await fetch_head(self._producer.rpc), self._runtime.now_ms() // 1_000
        gap_s = now_s - head.timestamp_s if head.number else 0  # the genesis has no time
        try:
            self._clock.validate(now_s, gap_s)
            validate_disk(self._settings.data_dir)
        except Outage as error:
            self.outage = error
            if self._runtime.health.wait_for(BLOCKS, error.reason.code):
                self._runtime.log.error("Chain stopped", error=error.message)
            return
        await self._producer.produce(now_s)
        self.outage = None
        self._runtime.health.fulfil(BLOCKS)
        self._export_gap(now_s, gap_s)

    def _export_gap(self, now_s: int, gap_s: int) -> None:
        """Export a gap for a day, because after a reboot, Prometheus may start later than the chain."""
        if gap_s >= self._longest_gap_s or now_s > self._gap_ended_s + DAY:
            self._longest_gap_s, self._gap_ended_s = gap_s, now_s
        self._gap.set(self._longest_gap_s)
        self._lead.set(max(0, -gap_s))
