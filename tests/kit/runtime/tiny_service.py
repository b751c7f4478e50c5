"""A minimal service for runtime tests, run with `python -m tests.kit.runtime.tiny_service`.

The setting MANNER selects how it exits, so that a test can trigger each kind of failure.
"""

import asyncio
import os
import threading
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import TaskId
from zarathustra.runtime.lifecycle import Runtime, run_service, serve
from zarathustra.runtime.settings import Secret
from zarathustra.runtime.watchdog import Watchdog

TASK = TaskId(b"\xab" * 32)


async def ignore_cancellation() -> None:
    while True:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()


def block_forever() -> None:
    """Block in short waits. Python would never handle a signal that arrives just before an endless one."""
    while True:
        threading.Event().wait(0.1)


HANGS = {
    "stuck thread": lambda: threading.Thread(target=threading.Event().wait).start(),
    "stuck executor": lambda: asyncio.get_running_loop().run_in_executor(None, threading.Event().wait),
    "stuck task": lambda: asyncio.create_task(ignore_cancellation()),
    "blocked loop": block_forever,
}


@dataclass(frozen=True)
class Settings:
    password: Secret
    manner: str = "wait"  # or "fail", "crash", "end", "refuse", or a way to hang in HANGS
    bus_file: Path | None = None  # simulates the bus: startup waits until this file exists
    http_listen: str = "127.0.0.1:0"
    log_level: str = "INFO"


async def start(settings: Settings, runtime: Runtime) -> None:
    if settings.manner == "refuse":
        raise Invalid(Reason.BAD_SETTING, "MANNER needs something else", password=settings.password)

    if settings.bus_file is not None and not settings.bus_file.exists():
        raise Retry(Reason.BUS_UNREACHABLE, "connect")

    async def job() -> None:
        runtime.log.warning("Task looked at", task_id=TASK, reason=Reason.NO_SEED.code, password=settings.password)
        if settings.manner == "fail":
            raise Retry(Reason.BUS_UNREACHABLE, "join group", password=settings.password)
        if settings.manner == "crash":
            raise RuntimeError("a bug")
        if settings.manner in HANGS:
            runtime.hang = HANGS[settings.manner]()
        if settings.manner == "wait":
            await runtime.stop.wait()
            await asyncio.sleep(0)
            runtime.log.info("Job drained")

    await serve(runtime, settings.http_listen, {"job": job})


if __name__ == "__main__":
    run_service("tiny", Settings, start, watchdog=Watchdog(exit_s=0.2) if os.environ.get("MANNER") in HANGS else None)
