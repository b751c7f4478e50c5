"""Background check that the portal's database matches the chain, to catch bugs in the bus, indexer or reducers."""

import asyncio
from collections.abc import Sequence
from typing import Final

from services.portal.projection.claims import START, Snapshot, take_snapshot
from services.portal.projection.database import Database
from zarathustra.chain.calls import fetch_views
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

PAUSE_SECONDS: Final = 10.0
CALL_SECONDS: Final = 120.0  # for each contract call, so that the requests per day do not grow with the network
MAX_TOLD: Final = 10  # differences in one log line


class Agreement:
    """Background job that compares the database with the contracts, one batch of submissions at a time.

    Each comparison uses the newest block that is fully indexed. `block` is the last block at which no difference was
    found, and `differences` describes the current ones.
    """

    def __init__(self, database: Database, deployment: Deployment, rpc: Rpc | None, runtime: Runtime) -> None:
        self.block: BlockNumber | None = None
        self.differences: Sequence[str] = ()
        self._database = database
        self._deployment = deployment
        self._rpc = rpc
        self._runtime = runtime
        self._after = START
        self._suspected: frozenset[str] = frozenset()
        differing = runtime.metrics.gauge("differences", "Values in the portal that differ from the chain")
        differing.set_function(lambda: len(self.differences))
        agreed = runtime.metrics.gauge("agreed_block", "The last block at which portal and chain agreed")
        agreed.set_function(lambda: self.block or 0)

    async def run(self, stop: asyncio.Event) -> None:
        """Keep comparing until the service stops."""
        while not stop.is_set():
            calls = 0
            if self._rpc is not None and self._runtime.health.is_ready:
                try:
                    calls = await self.compare(self._rpc)
                except Retry as error:
                    self._runtime.log.info("Comparison waits", reason=error.reason.code, error=str(error))
            await pause(stop, max(PAUSE_SECONDS, calls * (PAUSE_SECONDS if self._suspected else CALL_SECONDS)))

    async def compare(self, rpc: Rpc) -> int:
        """Compare one batch of submissions in the portal's database with the chain, and return the number of calls.

        If a difference is found, the next call checks the same batch again. Raises Retry if the database or RPC node
        fails.
        """
        async with self._database.write() as connection:  # the write lock keeps the snapshot consistent
            snapshot = await take_snapshot(connection, self._deployment, self._after)
        if snapshot is None:
            return 0
        found = frozenset(await find_differences(rpc, snapshot))
        # An event and the indexer's checkpoint for its block can arrive in either order, so a difference counts only if
        # it is seen twice.
        lasting = sorted(found & self._suspected)
        self._suspected = found
        if lasting and lasting != self.differences:
            told = {"reason": Reason.PROJECTION_DIFFERS.code, "block": snapshot.block, "differences": len(lasting)}
            self._runtime.log.error("Portal differs from the chain", **told, first=lasting[:MAX_TOLD])
        self.differences = lasting
        if not found:
            self.block, self._after = snapshot.block, snapshot.last
        return len(snapshot.claims)


async def find_differences(rpc: Rpc, snapshot: Snapshot) -> Sequence[str]:
    """Describe each value in the snapshot that differs from the chain at the snapshot's block. Raises Retry."""
    try:
        answers = await fetch_views(rpc, snapshot.block_hash, [claim.view for claim in snapshot.claims])
    except Invalid as error:  # the contract does not know a project or submission
        return [f"the portal shows something that is not on the chain: {error}"]
    return [
        difference
        for claim, answer in zip(snapshot.claims, answers, strict=True)
        for difference in claim.find_differences(answer)
    ]
