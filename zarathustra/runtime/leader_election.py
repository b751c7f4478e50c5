"""Work that one replica at a time may do, because it uses a key of the operator. `/readyz` says which one does it.

    stand by ─▶ term begins ─▶ work ─▶ term ends: the work is told to stop ─▶ stand by …

The end of a term may be noticed late. So the work also asks `lease` before each effect that only the holder may have.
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

RENEW_S: Final = 0.5  # how long one look at the lease takes when nothing happens
DRAIN_S: Final = 5.0  # for the work when its term is over; shorter than the service's drain
ACTIVE, STANDBY = "active", "standby"

Work = Callable[[Term, asyncio.Event], Awaitable[None]]
"""Does the work in one term, until the event is set. It is called again in this replica's next term."""


class Candidate:
    """One replica's side of the lease of its group. `consumer` is not open yet, and is no one else's."""

    def __init__(self, group: str, consumer: Consumer, open_fenced: OpenFenced, runtime: Runtime) -> None:
        self.lease = Lease(lease_name(group), group_topics(group).lease, consumer, open_fenced)
        self.consumer = consumer
        self._runtime = runtime

    async def run(self, role: str, work: Work) -> None:
        """Work in each term of this replica, until the service stops. `role` is the work's name in `/readyz`.

        Returns early when the work does, and raises what it raises.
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
                if await self._work_in(term, role, work):
                    return
                runtime.health.take_role(role, STANDBY)
                runtime.log.info("Lease ended", role=role, term=term.number)

    async def _work_in(self, term: Term, role: str, work: Work) -> bool:
        """Work until the term is over or the service stops. Return whether the work ended before."""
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
    """Build a candidate on Kafka. It connects when it runs."""
    name = lease_name(group)
    consumer = KafkaConsumer(access, group=name, topics=[group_topics(group).lease], instance_id=instance_id)
    return Candidate(group, consumer, lambda: KafkaProducer(access, client_id=name, fence=name), runtime)
