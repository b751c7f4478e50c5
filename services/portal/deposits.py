"""Background job that reads the guardian's deposit stop, for the notice on every page. The bus has no event for it."""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from zarathustra.chain.deposits import fetch_is_stopped
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import market_of
from zarathustra.core.types import ProjectId
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

POLL_SECONDS: Final = 300.0  # RPC providers charge for each request, and the contracts enforce the stop anyway


class DepositStops:
    """Knows which markets take no deposits. Without an RPC node, it knows of none."""

    def __init__(self, rpc: Rpc | None, deployment: Deployment, runtime: Runtime, announce: Callable[[], None]) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._runtime = runtime
        self._announce = announce
        self._stopped: set[int] = set()

    def is_stopped(self, project_id: ProjectId | None = None) -> bool:
        """Return whether a project's market is stopped; by default the newest market, which gets the new projects."""
        return (self._deployment.newest_market if project_id is None else market_of(project_id)) in self._stopped

    async def run(self) -> None:
        while not self._runtime.stop.is_set():
            if self._rpc is not None:
                with suppress(Invalid, Retry):  # the last known state stays
                    await self._read(self._rpc)
            await pause(self._runtime.stop, POLL_SECONDS)

    async def _read(self, rpc: Rpc) -> None:
        stopped = {number for number, market in self._deployment.markets.items() if await fetch_is_stopped(rpc, market)}
        if stopped != self._stopped:
            self._stopped = stopped
            self._announce()
