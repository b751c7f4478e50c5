"""A simnet service's connections to the bus, RPC node and store, with fault injection.

A `Lifetime` is one run of a service, from start to exit. After a crash, all work in progress on these connections is
lost: nothing more is committed, sent or broadcast.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from random import Random
from typing import Any, Final, NoReturn

from tests.kit.simnet.ailments import Ailments, look_back
from tests.kit.simulated_time import now_ms
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer, MemoryProducer
from zarathustra.bus.port import Consumer, Producer, RevokeCallback
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.bus.topics import group_topics, lease_name
from zarathustra.chain.nodes.answers import Call
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.runtime.consumer_loop.routes import list_topics
from zarathustra.runtime.consumer_loop.service import Bus
from zarathustra.runtime.leader_election import Candidate
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import watch
from zarathustra.runtime.traced_producer import trace_records
from zarathustra.store.cid import BlockId
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import PinEnd

HEARTBEAT_S: Final = 0.5  # the time a thawed consumer takes to learn that it was evicted from its group


class Moment(StrEnum):
    """The kinds of moment at which a service can be killed."""

    TAKEN = "taken"  # a record was fetched, but not yet processed
    SENDING = "sending"  # a record is about to be sent
    SENT = "sent"  # a record is on the bus, but not yet acknowledged
    BROADCAST = "broadcast"  # a transaction has reached the node, but the response has not arrived


@dataclass(frozen=True)
class CrashPoint:
    """The `number`-th time that `service` reaches `moment`, counted from 1 across restarts."""

    service: str
    moment: Moment
    number: int

    def __str__(self) -> str:
        return f"{self.service}/{self.moment}/{self.number}"


class CrashPlan:
    """Counts the crash points that services pass, and pauses a service at a chosen point until it is killed."""

    def __init__(self) -> None:
        self.passed: Counter[tuple[str, Moment]] = Counter()
        self._chosen: dict[CrashPoint, asyncio.Future[None]] = {}

    async def wait_for(self, point: CrashPoint) -> None:
        """Wait until the service is paused at `point`. The caller must then kill it."""
        self._chosen[point] = asyncio.get_running_loop().create_future()
        try:
            await self._chosen[point]
        finally:
            del self._chosen[point]

    async def wait_for_next(self, service: str, moment: Moment) -> None:
        """Like `wait_for`, for the next time that the service reaches `moment`."""
        await self.wait_for(CrashPoint(service, moment, self.passed[service, moment] + 1))

    async def reach(self, service: str, moment: Moment) -> None:
        """Count a crash point. If it is a chosen point, block until the service is killed."""
        self.passed[service, moment] += 1
        chosen = self._chosen.get(CrashPoint(service, moment, self.passed[service, moment]))
        if chosen is not None and not chosen.done():
            chosen.set_result(None)
            await _never()


@dataclass
class Lifetime:
    """One run of one service, and its connections to the bus."""

    runtime: Runtime
    broker: MemoryBroker
    crash_plan: CrashPlan
    ailments: Ailments
    name: str
    is_over: bool = False
    requests: int = 0  # number of RPC calls
    _consumers: list[CrashableConsumer] = field(default_factory=list)
    standing: asyncio.Event = field(default_factory=asyncio.Event)  # set while frozen or after exit
    _running: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self._running.set()

    def consumer(self, group: str, topics: Iterable[str]) -> Consumer:
        consumer = CrashableConsumer(self.broker.consumer(group=group, topics=topics), self)
        self._consumers.append(consumer)
        return consumer

    def build_bus(self, group: str, topics: Iterable[str]) -> Bus:
        """Build the consumer, producer and lease candidate that a service's consumer loop needs."""
        name = lease_name(group)
        candidates = self.consumer(name, [group_topics(group).lease])
        candidate = Candidate(group, candidates, lambda: self.producer(fence=name), self.runtime)
        producer = trace_records(self.producer(), self.runtime.tracer)
        return Bus(self.consumer(group, list_topics(topics, group)), producer, group, candidate)

    def producer(self, *, fence: str | None = None) -> Producer:
        return CrashableProducer(self.broker.producer(fence=fence), self)

    async def go_on(self) -> None:
        """Block while the service is frozen, or forever if it has exited."""
        await self._running.wait()
        if self.is_over:
            await _never()

    async def reach(self, moment: Moment) -> None:
        """Like `go_on`, and also count a crash point."""
        await self.go_on()
        await self.crash_plan.reach(self.name, moment)

    async def freeze(self) -> None:
        """Simulate a SIGSTOP long enough that the broker reassigns the service's partitions."""
        self._running.clear()
        self.standing.set()
        for consumer in self._consumers:
            await consumer.evict()

    async def thaw(self) -> None:
        """Resume a frozen service. It only learns after HEARTBEAT_S that it has lost its partitions."""
        self.standing.clear()
        self._running.set()
        await asyncio.sleep(HEARTBEAT_S)
        for consumer in self._consumers:
            await consumer.rejoin()

    async def end(self) -> None:
        """Simulate `kill -9`. Nothing leaves the service afterwards."""
        self.is_over = True
        self.standing.set()
        for consumer in self._consumers:
            await consumer.crash()


class CrashableProducer:
    """A `port.Producer` with crash points and injected faults."""

    def __init__(self, inner: MemoryProducer, lifetime: Lifetime) -> None:
        self._inner = inner
        self._lifetime = lifetime

    async def __aenter__(self) -> CrashableProducer:
        await self._inner.__aenter__()
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def send(self, records: Sequence[Record]) -> None:
        """Send records one at a time, so that a crash can happen in the middle of a batch."""
        ailments = self._lifetime.ailments
        for record in records:
            await self._lifetime.reach(Moment.SENDING)
            if ailments.send_delay_s:
                await asyncio.sleep(ailments.send_delay_s)
            await self._inner.send([record])
            await self._lifetime.reach(Moment.SENT)
            if ailments.lost_acknowledgements:
                ailments.lost_acknowledgements -= 1
                raise Retry(Reason.BUS_UNREACHABLE, "send records", error="the acknowledgement is lost")


class CrashableConsumer:
    """A `port.Consumer` that fetches one record at a time, so that a crash can happen between any two."""

    def __init__(self, inner: MemoryConsumer, lifetime: Lifetime) -> None:
        self._inner = inner
        self._lifetime = lifetime
        self._broker = lifetime.broker
        self._is_open = False
        self._is_evicted = False

    async def __aenter__(self) -> CrashableConsumer:
        await self._inner.__aenter__()
        self._is_open = True
        return self

    async def __aexit__(self, *_: object) -> None:
        self._is_open = self._is_evicted = False
        await self._inner.__aexit__(None, None, None)

    async def crash(self) -> None:
        await self._inner.crash()

    async def evict(self) -> None:
        """Reassign this consumer's partitions to the rest of its group, without notifying it."""
        self._is_evicted = self._is_open
        await self._broker.leave(self._inner)

    async def rejoin(self) -> None:
        if not self._is_evicted:
            return
        await self._inner.revoke()
        if self._is_evicted and not self._lifetime.is_over:  # unless it was closed, reopened or killed meanwhile
            self._is_evicted = False
            await self._broker.join(self._inner)

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        deliveries = await self._inner.fetch(max_records=1, timeout_s=timeout_s)
        if deliveries:
            await self._lifetime.reach(Moment.TAKEN)
        return deliveries

    def is_fetch_current(self) -> bool:
        return self._inner.is_fetch_current()

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        if self._is_evicted:
            raise Retry(Reason.BUS_UNREACHABLE, "commit offsets", error="no longer a member of the group")
        await self._inner.commit(offsets)

    async def fetch_committed(self, partition: Partition) -> int | None:
        return await self._inner.fetch_committed(partition)

    def on_revoke(self, callback: RevokeCallback) -> None:
        async def revoke(partitions: frozenset[Partition]) -> None:
            """Release the partitions. The group does not wait for a member that is killed or frozen meanwhile."""
            releasing = asyncio.ensure_future(callback(partitions))
            async with watch(self._lifetime.standing) as standing:
                await asyncio.wait({releasing, standing}, return_when=asyncio.FIRST_COMPLETED)
            if releasing.done():
                releasing.result()

        self._inner.on_revoke(revoke)

    def pause(self, partitions: Iterable[Partition]) -> None:
        self._inner.pause(partitions)

    def resume(self, partitions: Iterable[Partition]) -> None:
        self._inner.resume(partitions)

    def get_assignment(self) -> frozenset[Partition]:
        return self._inner.get_assignment()

    def is_owner_of(self, topic: str, key: bytes) -> bool:
        return self._inner.is_owner_of(topic, key)

    async def fetch_lag(self, partition: Partition) -> int | None:
        return await self._inner.fetch_lag(partition)

    def get_lag(self, partition: Partition) -> int | None:
        return self._inner.get_lag(partition)


class CrashableRpc(Rpc):
    """A service's RPC connection, with crash points and injected faults."""

    def __init__(self, inner: Rpc, lifetime: Lifetime) -> None:
        self._inner = inner
        self._lifetime = lifetime
        self._ailments = lifetime.ailments

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        await self._lifetime.go_on()
        if self._ailments.is_cut_off:
            raise Retry(Reason.RPC_UNREACHABLE, "the node does not answer")
        self._lifetime.requests += len(calls)
        if (head := self._ailments.last_block) is not None:
            calls = [look_back(call, head) for call in calls]
        answers = await self._inner.call_many(calls)
        if any(call.method == "eth_sendRawTransaction" for call in calls):
            await self._lifetime.reach(Moment.BROADCAST)
        if self._ailments.lost_answers:
            self._ailments.lost_answers -= 1
            raise Retry(Reason.RPC_TIMEOUT, "the answer is lost")
        return answers


@dataclass
class Peers:
    """The operators' stores, and the files that nobody else serves."""

    stores: list[OperatorStore] = field(default_factory=list)
    withheld: set[Cid] = field(default_factory=set)

    def serve(self, cid: Cid | str) -> bool:
        return cid not in self.withheld or any(store.is_reachable and cid in store.held for store in self.stores)


class OperatorStore:
    """An operator's artefact store (see `store.port`), which can be made unreachable.

    All stores share their content, except that a withheld file is found only if one of `peers` has copied it.
    """

    def __init__(self, shared: MemoryStore, peers: Peers | None = None) -> None:
        self._shared = shared
        self._peers = peers or Peers()
        self._peers.stores.append(self)
        self.is_reachable = True
        self.held: set[Cid | str] = set()  # files that were copied or pinned

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        self._check_served(cid)
        return await self._shared.fetch(cid, max_bytes=max_bytes)

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        self._check_served(cid)
        return await self._shared.prepare(cid, max_bytes=max_bytes)

    async def probe(self) -> None:
        self._check()

    async def fetch_block(self, block_id: BlockId) -> bytes:
        self._check()
        return await self._shared.fetch_block(block_id)

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        self._check()
        return await self._shared.add(data, is_pinned=is_pinned)

    async def pin(self, cid: Cid | str, **limits: Any) -> None:
        self._check_served(cid)
        await self._shared.pin(cid, **limits)
        self.held.add(cid)

    async def copy(self, cid: Cid | str, **limits: Any) -> None:
        self._check_served(cid)
        await self._shared.copy(cid, **limits)
        self.held.add(cid)

    async def release(self, head: PinEnd) -> int:
        self._check()
        return await self._shared.release(head)

    async def validate_room(self, length: int, *, is_pinned: bool = False) -> None:
        self._check()

    def _check_served(self, cid: Cid | str) -> None:
        self._check()
        if not self._peers.serve(cid):
            raise Retry(Reason.UNAVAILABLE, "no node has the file", is_absent=True)

    def _check(self) -> None:
        if not self.is_reachable:
            raise Retry(Reason.UNAVAILABLE, "the store does not answer", is_absent=False)


def open_lifetime(name: str, broker: MemoryBroker, crash_plan: CrashPlan, ailments: Ailments) -> Lifetime:
    """Begin a new run of the service `name`."""

    def get_time_ms() -> int:
        return now_ms() + ailments.clock_offset_ms

    runtime = Runtime(name.partition("-")[0], now_ms=get_time_ms, random=Random(name))
    return Lifetime(runtime, broker, crash_plan, ailments, name)


async def _never() -> NoReturn:
    # Without a timer, nothing would refer to the task, and the garbage collector would destroy it in another's context.
    await asyncio.sleep(math.inf)
    raise AssertionError("a wait without an end has ended")
