"""Leader election, for work that uses an operator's key and must run on one replica at a time.

    standby ─▶ term begins ─▶ work ─▶ term ends: the work is told to stop ─▶ standby …

`/readyz` shows which replica is active. A replica may notice late that its term has ended, so the work must also
confirm the lease before each effect that only the leader may cause.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import Final

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.lease import Lease, OpenFenced, Term
from zarathustra.bus.port import Consumer
from zarathustra.bus.topics import group_topics, lease_name
from zarathustra.core.errors import Retry
from zarathustra.runtime.consumer_group import join_group
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause

RENEW_S: Final = 1.0  # poll timeout on the lease topic
DRAIN_S: Final = 5.0  # grace period for the work after its term ends; shorter than the service's
ACTIVE, STANDBY = "active", "standby"

Work = Callable[[Term, asyncio.Event], Awaitable[None]]
"""The leader's work for one term, which runs until the event is set. It is called again in the next term."""


class Candidate:
    """One replica's participation in its group's leader election. It opens `consumer` and uses it exclusively."""

    def __init__(self, group: str, consumer: Consumer, open_fenced: OpenFenced, runtime: Runtime) -> None:
        self.lease = Lease(lease_name(group), group_topics(group).lease, consumer, open_fenced)
        self.consumer = consumer
        self._runtime = runtime

    async def run(self, role: str, work: Work) -> None:
        """Run `work` whenever this replica is the leader, until the service stops. `role` names it in `/readyz`.

        Returns early if the work returns, and propagates its errors.
        """
        runtime = self._runtime
        runtime.health.take_role(role, STANDBY)
        async with AsyncExitStack() as stack:
            if not await join_group(self.consumer, stack, runtime=runtime, stop=runtime.stop, name=f"{role}-lease"):
                return
            await stack.enter_async_context(self.lease)
            wait_s = 0.0
            while not runtime.stop.is_set():
                term = await self._renew(role, wait_s)
                wait_s = RENEW_S
                if term is None:
                    continue
                runtime.health.take_role(role, ACTIVE)
                runtime.log.info("Lease taken", role=role, term=term.number)
                if await self._work_while_leader(term, role, work):
                    return
                runtime.health.take_role(role, STANDBY)
                runtime.log.info("Lease ended", role=role, term=term.number)

    async def _work_while_leader(self, term: Term, role: str, work: Work) -> bool:
        """Run `work` until leadership is lost or the service stops. Return whether `work` finished by itself."""
        over = asyncio.Event()
        working = asyncio.ensure_future(work(term, over))
        try:
            while self.lease.term is term and not working.done() and not self._runtime.stop.is_set():
                await self._renew(role, RENEW_S)
            has_ended = working.done()
            over.set()
            await asyncio.wait({working}, timeout=DRAIN_S)
            if working.done():
                working.result()
            return has_ended
        finally:
            working.cancel()
            await asyncio.gather(working, return_exceptions=True)

    async def _renew(self, role: str, wait_s: float) -> Term | None:
        self._runtime.note_turn(f"{role}-lease")
        try:
            return await self.lease.renew(wait_s=wait_s)
        except Retry as error:
            self._runtime.log.info("Lease not renewed", role=role, reason=error.reason.code, error=str(error))
            await pause(self._runtime.stop, RENEW_S)
            return None


def build_candidate(access: BusAccess, group: str, runtime: Runtime, *, instance_id: str | None) -> Candidate:
    """Build a leader election candidate on Kafka. It connects when it is run."""
    name = lease_name(group)
    consumer = KafkaConsumer(access, group=name, topics=[group_topics(group).lease], instance_id=instance_id)
    return Candidate(group, consumer, lambda: KafkaProducer(access, client_id=name, fence=name), runtime)
