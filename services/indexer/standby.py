"""Active/standby replication: a leader election on Kafka decides which replica of the indexer publishes events."""

from typing import Final

from services.indexer.handlers import BusSink
from zarathustra.bus.lease import Lease, Term
from zarathustra.chain.events.follow import ChainFollower
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.operator.chain_state.head import AWAKE_SECONDS, compute_idle_pause
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.system.loop_clock import get_time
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
        self._restored_at = self._next_pass = 0.0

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
            self._restored, self._restored_at, self._next_pass = term, get_time(), 0.0
            self._log.info("Indexing", from_block=checkpoint.view.tip.number if checkpoint else None, term=term.number)
        return get_time() < self._next_pass or await self._catch_up(wait_s)

    async def _catch_up(self, poll_s: float) -> bool:
        """Publish new events. While there are none, wait a few blocks between passes, like an idle block clock."""
        before = self._follower.tip
        is_caught_up = await self._follower.catch_up(is_idle=self._is_idle())
        tip = self._follower.tip
        if is_caught_up and self._is_idle() and before and tip and tip.number > before.number:
            block_seconds = (tip.timestamp_s - before.timestamp_s) / (tip.number - before.number)
            self._next_pass = get_time() + compute_idle_pause(poll_s, block_seconds)
        return is_caught_up

    def _is_idle(self) -> bool:
        return get_time() >= max(self._restored_at, self._sink.published_at) + AWAKE_SECONDS
