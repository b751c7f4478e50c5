"""Verifies this machine's base models in the background, so that a missing one is noticed before a task needs it."""

import asyncio
from collections.abc import Sequence
from typing import Final

from aiohttp import web

from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.scoring.bases import BaseFolder

CHECK_SECONDS: Final = 60.0


class BaseWatch:
    """Compares the folder of bases with the names in BASES."""

    def __init__(self, folder: BaseFolder, listed: Sequence[str], runtime: Runtime) -> None:
        self._folder, self._listed, self._runtime = folder, listed, runtime
        self._gauge = runtime.metrics.gauge("missing_bases", "Base models in `BASES` that are missing or damaged.")

    async def run(self) -> None:
        while not self._runtime.stop.is_set():
            await self.check()
            await pause(self._runtime.stop, CHECK_SECONDS)

    async def check(self) -> list[str]:
        """Return the names of the usable bases, and report the listed ones that are not among them."""
        ready = await asyncio.to_thread(self._folder.list_ready_names)
        missing = [name for name in self._listed if name not in ready]
        self._gauge.set(len(missing))
        if missing:
            self._runtime.log.error("Base models are missing or damaged: run `zarathustra base add`", bases=missing)
        return ready

    async def on_request(self, _: web.Request) -> web.Response:
        """Handle GET /bases: the names of the usable bases, separated by spaces."""
        return web.Response(text=" ".join(await self.check()))
