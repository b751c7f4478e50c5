"""Kills a service that hangs, so that its supervisor restarts it. Docker restarts only a process that has exited.

It uses `faulthandler`'s timer, a native thread that needs neither the event loop nor the GIL and also works as PID 1 in
a container. When the timer fires, it writes every thread's stack to stderr and exits with status 1.
"""

import asyncio
import faulthandler
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, cast

from zarathustra.runtime.health import Health
from zarathustra.runtime.stopping import pause
from zarathustra.telemetry.log import get_logger

EXIT_SECONDS: Final = 20.0  # shutdown timeout; Kubernetes and Compose kill after 30 s, but only stops they began
SILENT_SECONDS: Final = 120.0  # as long as the chart's liveness probe waits
FEED_SECONDS: Final = 5.0
STDERR: Final = 2


def kill_after(seconds: float) -> None:
    """Start or restart the process-wide timer that kills the process after `seconds`."""
    faulthandler.dump_traceback_later(seconds, exit=True, file=STDERR)


class Watchdog:
    """Kills the process `exit_s` after shutdown begins, or `silent_s` after the service was last seen live."""

    def __init__(
        self,
        *,
        exit_s: float = EXIT_SECONDS,
        silent_s: float = SILENT_SECONDS,
        set_timer: Callable[[float], None] = kill_after,
    ) -> None:
        self._exit_s = exit_s
        self._silent_s = silent_s
        self._set_timer = set_timer
        self._deadline: float | None = None
        self._feeding: asyncio.Task[None] | None = None

    @contextmanager
    def guarding(self) -> Iterator[None]:
        """Context manager around a service's run that kills the process if shutting down takes too long.

        The deadline also covers the interpreter's exit after the `with` block, which could wait forever for a stuck
        thread.
        """
        try:
            yield
        finally:
            self.begin_exit()
            faulthandler.cancel_dump_traceback_later()  # the caller may not exit right away
            left_s = max(1.0, (self._deadline or 0.0) - time.monotonic())
            cast(Any, threading)._register_atexit(self._set_timer, left_s)  # `atexit` runs only after the threads end

    def watch(self, health: Health, stop: asyncio.Event) -> None:
        """Start watching one run of the service. Call it after the event loop's signal handlers are installed."""
        for name in (signal.SIGTERM, signal.SIGINT):
            # The loop still gets the signal through its wakeup socket. This handler runs even if the loop is blocked.
            signal.signal(name, lambda *_: self.begin_exit())
        if self._feeding is not None:
            self._feeding.cancel()
        self._feeding = asyncio.create_task(self.run_reset_loop(health, stop))

    async def run_reset_loop(self, health: Health, stop: asyncio.Event) -> None:
        """Restart the timer while the service is live, until it stops."""
        while not stop.is_set():
            if standing := health.get_stalled_loops():
                get_logger(component="watchdog").error("Loops are stuck", seconds=standing)
            elif self._deadline is None:
                self._set_timer(self._silent_s)
            await pause(stop, FEED_SECONDS)
        self.begin_exit()

    def begin_exit(self) -> None:
        """Set the deadline for the exit. Later calls do not extend it."""
        if self._deadline is None:
            self._deadline = time.monotonic() + self._exit_s
            self._set_timer(self._exit_s)
