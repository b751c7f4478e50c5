"""Active/standby replication: a leader election on Kafka decides which replica of the indexer publishes events."""

from typing import Final

from services.indexer.handlers import BusSink
from zarathustra.bus.lease import Lease, Term
from zarathustra.chain.events.follow import ChainFollower
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.telemetry.log import get_logger

CATCH_UP: Final = "catch-up"


class Replica:
    """One indexer replica, which is either the leader or on standby.

    `sink` must send through `lease`, so that Kafka rejects the records of a former leader.
    """

    def __init__(self, lease: Lease, sink: BusSink, follower: ChainFollower) -> None:
        self._lease = lease
        self._sink = sink
        self._follower = follower
        self._log = get_logger(component="indexer")
        self._restored: Term | None = None  # the lease term for which the checkpoint was restored

    @property
    def is_active(self) -> bool:
        """Whether this replica is the elected leader and is therefore indexing."""
        return self._lease.term is not None

    async def run(self, runtime: Runtime, *, poll_s: float) -> None:
        """Index or stand by until stopped. Reports not ready while the node or Kafka fails. Raises Invalid if fatal."""
        health = runtime.health
        health.wait_for(CATCH_UP, "starting")
        wait_s = 0.0
        while not runtime.stop.is_set():
            runtime.note_turn("follow")
            try:
                is_caught_up = await self.run_once(wait_s=wait_s)
                health.fulfil(CATCH_UP)
                wait_s = poll_s if is_caught_up else 0.0
            except Retry as error:
                wait_s = poll_s
                if error.reason is Reason.LEASE_LOST:
                    self._log.info("Another replica indexes")
                    continue
                self._log.warning("Indexing failed, trying again", reason=error.reason.code, error=str(error))
                health.wait_for(CATCH_UP, error.reason.code)
            health.take_role("indexer", "active" if self.is_active else "standby")

    async def run_once(self, *, wait_s: float) -> bool:
        """Take part in the leader election and, as leader, publish new events. Return whether it has caught up."""
        term = await self._lease.renew(wait_s=wait_s)
        if term is None:
            return True
        if term is not self._restored:
            checkpoint = self._sink.restore(term.state)
            self._follower.restore(checkpoint)
            self._restored = term
            self._log.info("Indexing", from_block=checkpoint.view.tip.number if checkpoint else None, term=term.number)
        return await self._follower.catch_up()
