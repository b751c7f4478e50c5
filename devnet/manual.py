"""Builds the manual for the network's website while the network starts. The demo leaves it out, to stay fast."""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from devnet.paths import ROOT


@asynccontextmanager
async def building_manual(log: Path, warn: Callable[[str], None]) -> AsyncIterator[None]:
    """Run `make docs` in the background. The network works without a manual, so a failure is only a warning."""
    if not (ROOT / "tools" / "manual").is_dir():  # a release's package comes with its manual
        yield
        return
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "tools.manual", cwd=ROOT, stdout=output, stderr=output, start_new_session=True
        )

    async def report_failure() -> None:
        if await process.wait() != 0:
            warn(f"The website's manual could not be built, and may be missing or out of date. See {log}")

    reporting = asyncio.create_task(report_failure())
    try:
        yield
    finally:
        reporting.cancel()
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
            await process.wait()
