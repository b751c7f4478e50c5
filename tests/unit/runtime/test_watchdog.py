"""Tests for when the watchdog timer is reset. `tests/conformance/runtime` covers killing real processes."""

import asyncio

from tests.kit.simulated_time import simulate
from zarathustra.runtime.health import Health
from zarathustra.runtime.watchdog import EXIT_SECONDS, FEED_SECONDS, SILENT_SECONDS, Watchdog


def test_watchdog_is_notified_only_while_the_service_is_live() -> None:
    async def run() -> None:
        timers: list[float] = []
        health, stop = Health(asyncio.get_running_loop().time), asyncio.Event()
        watchdog = Watchdog(set_timer=timers.append)
        health.note_turn("fold", within_s=2.5 * FEED_SECONDS)
        feeding = asyncio.create_task(watchdog.run_reset_loop(health, stop))
        await asyncio.sleep(10.5 * FEED_SECONDS)
        assert timers == [SILENT_SECONDS] * 3

        health.forget_loops()
        await asyncio.sleep(FEED_SECONDS)
        stop.set()
        await feeding
        watchdog.begin_exit()
        assert timers[3:] == [SILENT_SECONDS, EXIT_SECONDS]

    simulate(run())
