"""Tests for the consumer loop, on the in-memory bus with a fake clock."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from random import Random

import pytest

from tests.kit.clock import START_MS, FakeClock
from tests.kit.simulated_time import simulate
from tests.kit.waiting import DEADLINE_S, let_others_run, until
from zarathustra.bus.dead_letters import MAX_KEPT_BYTES, build_retry
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer
from zarathustra.bus.port import Consumer, Producer
from zarathustra.bus.records import Delivery, Header, Partition, Record
from zarathustra.core.errors import Invalid, Retry, TooEarly, Unknown, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock, MostlyInvalidError, wait_for_first
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop, HandlerCancelledError
from zarathustra.runtime.consumer_loop.routes import Handler, Lane, Route, lane_by_key, list_topics, no_lane
from zarathustra.runtime.rate_limits.dead_letters import MAX_PER_SENDER

GROUP = "performer.aa"
RETRY = "performer.aa.retry.v1"
DEAD = "performer.aa.dlq.v1"
IN, OUT = "in.v1", "out.v1"
ONLY = Partition(IN, 0)
FAR_MS = START_MS + 1_000
SETTINGS = ConsumerLoopSettings(
    group=GROUP, fetch_timeout_s=0.005, idle_timeout_s=0.01, revoke_grace_s=0.05, drain_grace_s=0.2
)


@dataclass
class Notes:
    """An observer that records what the loop reports."""

    handled: list[int] = field(default_factory=list)
    retried: list[tuple[int, int]] = field(default_factory=list)
    dead: list[tuple[int, Reason]] = field(default_factory=list)
    dropped: list[int] = field(default_factory=list)
    bus_errors: list[Retry] = field(default_factory=list)
    lags: dict[Partition, int] = field(default_factory=dict)
    most_open: int = 0
    most_put_back: int = 0
    polls: int = 0

    def around(self, delivery: Delivery) -> AbstractContextManager[None]:
        return nullcontext()

    def on_handled(self, delivery: Delivery, produced: int) -> None:
        self.handled.append(number(delivery))

    def on_retried(self, delivery: Delivery, error: Retry, attempt: int) -> None:
        self.retried.append((number(delivery), attempt))

    def on_dead_lettered(self, delivery: Delivery, reason: Reason, error: ZarathustraError) -> None:
        self.dead.append((delivery.offset, reason))

    def on_dropped(self, delivery: Delivery, reason: Reason) -> None:
        self.dropped.append(number(delivery))

    def on_bus_error(self, error: Retry) -> None:
        self.bus_errors.append(error)

    def on_lags(self, lags: Mapping[Partition, int]) -> None:
        self.lags = dict(lags)

    def on_in_flight(self, records_in_flight: int, put_back: int) -> None:
        self.most_open = max(self.most_open, records_in_flight)
        self.most_put_back = max(self.most_put_back, put_back)

    def on_turn(self) -> None:
        self.polls += 1


@dataclass
class World:
    """Test harness for a consumer loop: a broker with one input partition, a fake clock and an observer."""

    broker: MemoryBroker
    clock: FakeClock
    notes: Notes

    def send(self, *numbers: int, key: bytes | None = None, topic: str = IN) -> None:
        for value in numbers:
            self.broker.append(Record(topic, key or str(value).encode(), str(value).encode()))

    def get_committed(self, partition: Partition = ONLY) -> int | None:
        return self.broker.get_committed(GROUP).get(partition)

    def get_records(self, topic: str) -> list[Record]:
        return [delivery.record for delivery in self.broker.get_deliveries(topic)]

    def get_numbers(self, topic: str) -> list[int]:
        return [int(record.value) for record in self.get_records(topic)]

    async def poll_some_more(self) -> None:
        """Wait for a few more polls, to give any wrong behaviour time to show."""
        polls = self.notes.polls
        await until(lambda: self.notes.polls > polls + 3)

    def consumer(self) -> MemoryConsumer:
        return self.broker.consumer(group=GROUP, topics=list_topics([IN], GROUP))

    def build(
        self,
        consumer: Consumer,
        handlers: Handler | Route | Mapping[str, Handler | Route],
        settings: ConsumerLoopSettings = SETTINGS,
        producer: Producer | None = None,
    ) -> ConsumerLoop:
        return ConsumerLoop(
            consumer,
            producer or self.broker.producer(),
            handlers if isinstance(handlers, Mapping) else {IN: handlers},
            settings,
            clock=Clock(self.clock.now_ms, self.clock.sleep),
            random=Random(1),
            observer=self.notes,
        )

    @asynccontextmanager
    async def running(
        self,
        handler: Handler | Route,
        settings: ConsumerLoopSettings = SETTINGS,
        *,
        kind: type[MemoryConsumer] = MemoryConsumer,
    ) -> AsyncIterator[MemoryConsumer]:
        """Run a consumer loop for the duration of the block, then drain it. `kind` is the consumer class to use."""
        stop = asyncio.Event()
        topics = frozenset(list_topics([IN], GROUP))
        async with kind(self.broker, group=GROUP, topics=topics) as consumer, asyncio.TaskGroup() as tasks:
            tasks.create_task(self.build(consumer, handler, settings).run(stop))
            yield consumer
            stop.set()

    async def run_to_failure(self, handler: Handler | Route, settings: ConsumerLoopSettings = SETTINGS) -> None:
        async with asyncio.timeout(DEADLINE_S), self.consumer() as consumer:
            await self.build(consumer, handler, settings).run(asyncio.Event())


def make_world(*, partitions: int) -> World:
    broker = MemoryBroker()
    for name in (OUT, RETRY, DEAD):
        broker.create_topic(name, partitions=1)
    broker.create_topic(IN, partitions=partitions)
    return World(broker, FakeClock(), Notes())


@pytest.fixture
def world() -> World:
    return make_world(partitions=1)


def has_records(world: World, topic: str, count: int) -> bool:
    return len(world.get_records(topic)) == count


def number(delivery: Delivery) -> int:
    return int(delivery.record.value)


def echo(delivery: Delivery) -> Record:
    return Record(OUT, delivery.record.key, delivery.record.value)


async def handle_echo(delivery: Delivery) -> Sequence[Record]:
    return [echo(delivery)]


class Gates:
    """A handler that blocks on each record until the test releases it with `open`."""

    def __init__(self) -> None:
        self.begun: list[int] = []
        self.cancelled: list[int] = []
        self._gates: dict[int, asyncio.Event] = {}

    def open(self, *numbers: int) -> None:
        for value in numbers:
            self._gates.setdefault(value, asyncio.Event()).set()

    def has_begun(self, value: int) -> bool:
        return value in self.begun

    async def handle(self, delivery: Delivery) -> Sequence[Record]:
        self.begun.append(number(delivery))
        try:
            await self._gates.setdefault(number(delivery), asyncio.Event()).wait()
        except asyncio.CancelledError:
            self.cancelled.append(number(delivery))
            raise
        return [echo(delivery)]


def failing(error: Callable[[int], Exception | None]) -> Handler:
    """Return a handler that raises the exception that `error` gives for a record's number, or else echoes it."""

    async def handle(delivery: Delivery) -> Sequence[Record]:
        raised = error(number(delivery))
        if raised is not None:
            raise raised
        return [echo(delivery)]

    return handle


def busy() -> Retry:
    return Retry(Reason.EVALUATOR_BUSY, "ask evaluator")


def refused() -> Invalid:
    return Invalid(Reason.BAD_SIGNATURE, "verify signature")


# Committing


async def test_records_are_handled_produced_and_committed(world: World) -> None:
    world.send(1, 2, 3)

    async with world.running(handle_echo):
        await until(lambda: world.get_committed() == 3 and world.notes.lags.get(ONLY) == 0)

    assert world.get_numbers(OUT) == [1, 2, 3]
    assert world.notes.handled == [1, 2, 3]
    assert world.notes.lags == {}  # no partition is assigned any more


@pytest.mark.parametrize("lane", [lane_by_key, no_lane])
async def test_finished_records_are_not_retained(world: World, lane: Lane) -> None:
    failures, stop = [busy()], asyncio.Event()
    world.send(1, 2, 3)
    async with world.consumer() as consumer:
        loop = world.build(consumer, Route(failing(lambda _: failures.pop() if failures else None), lane))
        running = asyncio.create_task(loop.run(stop))
        await until(lambda: pass_time(world) and world.get_committed(Partition(RETRY, 0)) == 1)
        await until(lambda: not any(work.tasks for work in loop._work.values()))
        assert not loop._handling.lanes._waiting
        stop.set()
        await running


async def test_committed_offset_does_not_pass_a_record_in_flight(world: World) -> None:
    gates = Gates()
    world.send(0, 1, 2, 3)

    async with world.running(gates.handle):
        gates.open(0, 2, 3)
        await until(lambda: sorted(world.notes.handled) == [0, 2, 3])
        await world.poll_some_more()
        assert world.get_committed() == 1

        gates.open(1)
        await until(lambda: world.get_committed() == 4)


async def test_failed_commit_is_retried(world: World) -> None:
    class Refusing(MemoryConsumer):
        refusals = 2

        async def commit(self, offsets: Mapping[Partition, int]) -> None:
            turns.append(world.notes.polls)
            if self.refusals:
                self.refusals -= 1
                raise Retry(Reason.BUS_UNREACHABLE, "commit offsets")
            await super().commit(offsets)

    turns: list[int] = []
    world.send(1)
    async with world.running(handle_echo, kind=Refusing):
        await until(lambda: world.get_committed() == 1)

    assert len(world.notes.bus_errors) == 2
    assert len(set(turns)) == len(turns) == 3  # one try per iteration, since each can block for ten seconds
    assert world.get_numbers(OUT) == [1]


async def test_failed_produce_is_retried_without_rerunning_the_handler(world: World) -> None:
    gates = Gates()
    world.send(1)

    async with world.running(gates.handle):
        await until(lambda: gates.begun == [1])
        world.broker.is_reachable = False
        gates.open(1)
        await until(lambda: len(world.notes.bus_errors) == 1)
        assert world.get_committed() is None

        world.broker.is_reachable = True
        world.clock.advance(1_000)
        await until(lambda: world.get_committed() == 1)

    assert gates.begun == [1]
    assert world.get_numbers(OUT) == [1]


async def test_output_is_published_within_half_a_minute_after_a_long_outage(world: World) -> None:
    gates = Gates()
    world.send(1)

    async with world.running(gates.handle):
        await until(lambda: gates.begun == [1])
        world.broker.is_reachable = False
        gates.open(1)
        for failures in range(1, 12):
            await until(lambda failures=failures: len(world.notes.bus_errors) == failures)
            world.clock.advance(SETTINGS.max_delay_ms)
        await until(lambda: len(world.notes.bus_errors) == 12)

        world.broker.is_reachable = True
        world.clock.advance(30_000)
        await until(lambda: world.get_committed() == 1)

    assert world.get_numbers(OUT) == [1]


async def test_unresponsive_bus_is_retried_after_a_delay(world: World) -> None:
    class Silent(MemoryConsumer):
        fetches = lags = 0

        async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
            self.fetches += 1
            if self.fetches == 1:
                raise Retry(Reason.BUS_UNREACHABLE, "fetch records")
            return await super().fetch(max_records=max_records, timeout_s=timeout_s)

        async def fetch_lag(self, partition: Partition) -> int | None:
            self.lags += 1
            if self.lags == 1:
                raise Retry(Reason.BUS_UNREACHABLE, "find position")
            return await super().fetch_lag(partition)

    world.send(1)
    async with world.running(handle_echo, kind=Silent) as consumer:
        await until(lambda: len(world.notes.bus_errors) == 1)
        await let_others_run()
        assert consumer.fetches == 1

        world.clock.advance(SETTINGS.first_delay_ms)
        await until(lambda: world.get_committed() == 1)

    assert len(world.notes.bus_errors) == 2
    assert world.get_numbers(OUT) == [1]


# Retrying and giving up


async def test_retried_record_waits_in_the_retry_topic_and_is_handled_again(world: World) -> None:
    failures = {1: [busy(), busy()]}
    world.send(1, 2)
    start_ms = world.clock.now_ms()

    async with world.running(failing(lambda n: failures[n].pop() if failures.get(n) else None)):
        await until(lambda: world.get_committed() == 2)
        [put_back] = world.get_records(RETRY)
        assert put_back.value == b"1"
        assert put_back.key == b"1"
        assert put_back.headers[Header.ATTEMPT] == b"2"
        assert put_back.headers[Header.REASON] == b"evaluator_busy"
        assert 500 <= int(put_back.headers[Header.NOT_BEFORE]) - start_ms <= 1_000
        assert world.get_numbers(OUT) == [2]

        world.clock.advance(1_000)
        await until(lambda: len(world.get_records(RETRY)) == 2)
        assert 1_000 <= int(world.get_records(RETRY)[1].headers[Header.NOT_BEFORE]) - start_ms - 1_000 <= 2_000
        world.clock.advance(2_000)
        await until(lambda: world.get_committed(Partition(RETRY, 0)) == 2)

    assert world.get_numbers(OUT) == [2, 1]
    assert world.notes.retried == [(1, 1), (1, 2)]
    assert not world.get_records(DEAD)


async def test_handler_sees_the_original_of_a_requeued_record(world: World) -> None:
    seen: list[Delivery] = []

    async def handle(delivery: Delivery) -> Sequence[Record]:
        seen.append(delivery)
        if len(seen) == 1:
            raise busy()
        return []

    world.broker.append(Record(IN, b"key", b"7", {"id": b"id", "traceparent": b"trace"}))
    async with world.running(handle):
        await until(lambda: len(world.get_records(RETRY)) == 1)
        world.clock.advance(1_000)
        await until(lambda: len(seen) == 2)

    assert seen[1] == seen[0]


async def test_record_is_dead_lettered_with_its_cause_after_the_last_retry(world: World) -> None:
    world.send(1)

    async with world.running(failing(lambda _: busy()), replace(SETTINGS, max_attempts=3)):
        for attempt in (1, 2):
            await until(partial(has_records, world, RETRY, attempt))
            world.clock.advance(SETTINGS.max_delay_ms)
        await until(lambda: len(world.get_records(DEAD)) == 1)

    [letter] = world.get_records(DEAD)
    assert letter.value == b"1"
    assert letter.headers[Header.REASON] == b"too_many_failures"
    assert letter.headers[Header.CAUSE] == b"evaluator_busy"
    assert letter.headers[Header.ATTEMPT] == b"3"
    assert (letter.headers[Header.SOURCE_TOPIC], letter.headers[Header.SOURCE_OFFSET]) == (IN.encode(), b"0")
    assert world.notes.dead == [(0, Reason.TOO_MANY_FAILURES)]


async def test_new_records_are_handled_when_the_retry_buffer_is_full(world: World) -> None:
    settings = replace(SETTINGS, max_in_flight=2, max_put_back=2)
    world.send(*range(10))

    async with world.running(failing(lambda n: busy() if n < 5 else None), settings):
        await until(lambda: world.get_committed() == 10)
        world.send(10, 11)
        await until(lambda: world.get_committed() == 12)

    assert world.get_numbers(OUT) == [5, 6, 7, 8, 9, 10, 11]
    assert world.get_numbers(RETRY) == [0, 1, 2, 3, 4]


async def test_requeued_records_stay_on_the_bus_when_the_retry_buffer_is_full(world: World) -> None:
    """An outage can requeue thousands of records, and memory use must not grow with them."""
    gates, refused_once = Gates(), set[int]()

    async def handle(delivery: Delivery) -> Sequence[Record]:
        if number(delivery) not in refused_once:
            refused_once.add(number(delivery))
            raise busy()
        return await gates.handle(delivery)

    def are_two_begun() -> bool:
        world.clock.advance(SETTINGS.first_delay_ms)
        return len(gates.begun) == 2

    world.send(*range(5))
    async with world.running(handle, replace(SETTINGS, max_put_back=2)):
        await until(lambda: world.get_committed() == 5)
        await until(are_two_begun)
        await let_others_run()
        assert len(gates.begun) == 2
        gates.open(*range(5))
    assert world.notes.most_put_back == 2


async def test_invalid_record_is_dead_lettered_immediately(world: World) -> None:
    world.send(1, 2)

    async with world.running(failing(lambda n: refused() if n == 1 else None)):
        await until(lambda: world.get_committed() == 2)

    [letter] = world.get_records(DEAD)
    assert (letter.key, letter.value) == (b"1", b"1")
    assert letter.headers[Header.REASON] == b"bad_signature"
    assert world.notes.dead == [(0, Reason.BAD_SIGNATURE)]
    assert not world.get_records(RETRY)
    assert world.get_numbers(OUT) == [2]


async def test_oversized_decompressed_record_is_truncated_and_dead_lettered_unhandled(world: World) -> None:
    gates = Gates()
    world.broker.append(Record(IN, b"k", bytes(MAX_KEPT_BYTES + 10)))

    async with world.running(gates.handle):
        await until(lambda: world.get_committed() == 1)

    [letter] = world.get_records(DEAD)
    assert letter.headers[Header.REASON] == b"oversize"
    assert letter.headers[Header.CUT_FROM] == str(MAX_KEPT_BYTES + 10).encode()
    assert letter.count_bytes() <= MAX_KEPT_BYTES + 4_096
    assert not gates.begun


async def test_record_size_limit_is_inclusive(world: World) -> None:
    for value in (b"0001", b"00002"):
        world.broker.append(Record(IN, b"k", value))

    async with world.running(handle_echo, replace(SETTINGS, max_record_bytes=5)):
        await until(lambda: world.get_committed() == 2)

    assert (world.get_numbers(OUT), world.get_numbers(DEAD)) == ([1], [2])


def forge_put_back(source: bytes, *, not_before: bytes) -> Record:
    place = {Header.SOURCE_TOPIC: source, Header.SOURCE_PARTITION: b"0", Header.SOURCE_OFFSET: b"0"}
    return Record(RETRY, b"k", b"1", {**place, Header.ATTEMPT: b"2", Header.NOT_BEFORE: not_before})


@pytest.mark.parametrize("source", [b"", b"\xff"])
async def test_forged_record_in_the_retry_topic_is_abandoned(world: World, source: bytes) -> None:
    world.broker.append(forge_put_back(source, not_before=b"0"))

    async with world.running(handle_echo):
        await until(lambda: world.get_committed(Partition(RETRY, 0)) == 1)

    assert [letter.headers[Header.REASON] for letter in world.get_records(DEAD)] == [b"unparsable"]


async def test_requeued_record_of_an_unknown_topic_is_requeued_again(world: World) -> None:
    world.broker.append(forge_put_back(b"new.v1", not_before=b"0"))
    async with world.running(handle_echo):
        await until(lambda: len(world.get_records(RETRY)) == 2)
    again = world.get_records(RETRY)[1]
    assert (again.headers[Header.SOURCE_TOPIC], again.headers[Header.ATTEMPT]) == (b"new.v1", b"3")


async def test_far_future_retry_time_is_capped_at_the_maximum_delay(world: World) -> None:
    world.broker.append(forge_put_back(IN.encode(), not_before=b"9" * 18))

    async with world.running(handle_echo):
        await until(lambda: world.notes.polls > 3)
        world.clock.advance(SETTINGS.max_delay_ms)
        await until(lambda: world.get_numbers(OUT) == [1])


# Stopping on a bug in a handler


async def test_handler_bug_propagates_and_only_earlier_records_are_committed(world: World) -> None:
    world.send(0, 1, 2)

    with pytest.raises(ZeroDivisionError):
        await world.run_to_failure(failing(lambda n: ZeroDivisionError() if n == 1 else None))

    assert world.get_committed() == 1
    assert not world.get_records(DEAD)


async def test_handler_bug_keeps_later_records_of_the_lane_from_starting(world: World) -> None:
    begun: list[int] = []

    async def handle(delivery: Delivery) -> Sequence[Record]:
        begun.append(number(delivery))
        raise ZeroDivisionError

    world.send(1, 2, key=b"same")
    with pytest.raises(ZeroDivisionError):
        await world.run_to_failure(handle)

    assert begun == [1]


async def test_loop_raises_if_a_handler_ends_as_cancelled(world: World) -> None:
    world.send(1)

    with pytest.raises(HandlerCancelledError):
        await world.run_to_failure(failing(lambda _: asyncio.CancelledError()))  # type: ignore[arg-type, return-value]

    assert world.get_committed() is None


async def test_loop_stops_after_the_minimum_number_of_records_if_all_are_invalid(world: World) -> None:
    world.send(*range(SETTINGS.invalid_minimum))

    with pytest.raises(MostlyInvalidError, match="20 of the last 20"):
        await world.run_to_failure(failing(lambda _: refused()))


async def test_unknown_record_types_from_a_later_release_are_skipped_and_counted(world: World) -> None:
    world.send(*range(60))

    async with world.running(failing(lambda _: Unknown(Reason.UNKNOWN_TYPE, "read fact"))):
        await until(lambda: world.get_committed() == 60)

    assert not world.get_numbers(DEAD)
    assert world.notes.dropped == list(range(60))


@pytest.mark.parametrize(("count", "step"), [(60, 2), (19, 1)], ids=["half", "few so far"])
async def test_loop_continues_if_only_half_or_a_few_records_are_invalid(world: World, count: int, step: int) -> None:
    invalid = range(step - 1, count, step)
    world.send(*range(count))

    async with world.running(failing(lambda n: refused() if n in invalid else None)):
        await until(lambda: world.get_committed() == count)

    assert world.get_numbers(DEAD) == list(invalid)  # all are kept, since only untrusted writers have a limit


async def test_invalid_records_from_untrusted_senders_do_not_stop_the_loop(world: World) -> None:
    world.send(*range(60))

    async with world.running(Route(failing(lambda _: refused()), has_foreign_writers=True)):
        await until(lambda: world.get_committed() == 60)

    # No record names a sender, so all share one dead-letter limit. Records beyond the limit are only counted.
    assert world.get_numbers(DEAD) == list(range(MAX_PER_SENDER))
    assert world.notes.dropped == list(range(MAX_PER_SENDER, 60))


# Backpressure and ordering


async def test_full_loop_accepts_no_more_records_but_keeps_polling(world: World) -> None:
    gates = Gates()
    world.send(*range(10))

    async with world.running(gates.handle, replace(SETTINGS, max_in_flight=3)):
        await until(lambda: len(gates.begun) == 3)
        await world.poll_some_more()
        assert gates.begun == [0, 1, 2]

        gates.open(*range(10))
        await until(lambda: world.get_committed() == 10)

    assert world.notes.most_open == 3


class Watched(MemoryConsumer):
    """Consumer that records its fetch timeouts, paused partitions and commits."""

    def __init__(self, broker: MemoryBroker, *, group: str, topics: frozenset[str]) -> None:
        super().__init__(broker, group=group, topics=topics)
        self.timeouts: list[float] = []
        self.paused: list[Partition] = []
        self.commits: list[tuple[Partition, int]] = []

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        self.timeouts.append(timeout_s)
        return await super().fetch(max_records=max_records, timeout_s=timeout_s)

    def pause(self, partitions: Iterable[Partition]) -> None:
        self.paused += partitions

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        assert offsets
        self.commits += offsets.items()
        await super().commit(offsets)


async def test_briefly_full_loop_does_not_pause(world: World) -> None:
    """Pausing a partition discards the client's prefetched records, which must then be fetched again."""
    world.send(*range(5))

    async with world.running(handle_echo, replace(SETTINGS, max_in_flight=1, fetch_timeout_s=5), kind=Watched) as one:
        await until(lambda: world.get_numbers(OUT) == list(range(5)))
        assert not one.paused


async def test_poll_timeout_is_short_while_any_partition_has_unfinished_records() -> None:
    world, gates = make_world(partitions=2), Gates()
    world.send(*range(8))
    first = [number(one) for one in world.broker.get_deliveries(IN) if one.partition == 0]

    async with world.running(gates.handle, kind=Watched) as consumer:
        gates.open(*first)
        await until(lambda: world.get_committed() == len(first))
        await world.poll_some_more()
        assert consumer.timeouts[-1] == SETTINGS.fetch_timeout_s
        gates.open(*range(8))
        await until(lambda: consumer.timeouts[-1] == SETTINGS.idle_timeout_s)
        gates.open(*range(8, 16))
        world.send(*range(8, 16))
        await until(lambda: sum(world.broker.get_committed(GROUP).values()) == 16)
    assert len(set(consumer.commits)) == len(consumer.commits)


async def test_wait_for_first_cancels_the_remaining_tasks() -> None:
    never = asyncio.ensure_future(asyncio.Event().wait())
    await wait_for_first(asyncio.sleep(0), never)
    await asyncio.wait({never})
    assert never.cancelled()


async def test_records_with_the_same_key_are_handled_sequentially_in_order(world: World) -> None:
    gates = Gates()
    world.send(1, 2, 3, key=b"same")

    async with world.running(gates.handle):
        for value in (1, 2, 3):
            await until(partial(gates.has_begun, value))
            await world.poll_some_more()
            assert gates.begun == list(range(1, value + 1))
            gates.open(value)
        await until(lambda: world.get_committed() == 3)


@pytest.mark.parametrize(("key", "lane"), [(None, lane_by_key), (b"same", no_lane)])
async def test_records_with_different_keys_or_no_lane_run_concurrently(
    world: World, key: bytes | None, lane: Lane
) -> None:
    gates = Gates()
    world.send(1, 2, 3, key=key)

    async with world.running(Route(gates.handle, lane=lane)):
        await until(lambda: gates.begun == [1, 2, 3])
        gates.open(1, 2, 3)


async def test_record_without_a_lane_does_not_wait_for_the_retry_topic(world: World) -> None:
    class Unanswered(MemoryConsumer):
        async def fetch_lag(self, partition: Partition) -> int | None:
            return None

        def get_lag(self, partition: Partition) -> int | None:
            return None

    world.send(1)
    async with world.running(Route(handle_echo, lane=no_lane), kind=Unanswered):
        await until(lambda: world.get_numbers(OUT) == [1])
        await world.poll_some_more()
        assert world.notes.lags == {}


async def test_requeued_record_without_a_lane_still_waits_for_its_delay(world: World) -> None:
    failures = [busy()]
    world.send(1)

    async with world.running(Route(failing(lambda _: failures.pop() if failures else None), lane=no_lane)):
        await until(lambda: has_records(world, RETRY, 1))
        await world.poll_some_more()
        assert not world.get_records(OUT)
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [1])


# Draining and revoking


async def test_stop_finishes_started_records_and_starts_no_new_ones(world: World) -> None:
    gates = Gates()
    stop = asyncio.Event()
    world.send(1, 2, key=b"same")

    async with world.consumer() as consumer:
        run = asyncio.create_task(world.build(consumer, gates.handle, replace(SETTINGS, drain_grace_s=5)).run(stop))
        await until(lambda: gates.begun == [1])
        stop.set()
        gates.open(1)
        await run

    assert gates.begun == [1]
    assert world.get_committed() == 1


@pytest.mark.parametrize("fails", [False, True])
def test_shutdown_lets_long_work_finish_unless_a_handler_failed(world: World, fails: bool) -> None:
    """After a failure the service restarts and redoes the work, so waiting for it would only delay the restart."""

    async def handle(delivery: Delivery) -> Sequence[Record]:
        if number(delivery) == 2:
            raise ZeroDivisionError
        await asyncio.sleep(3)
        return [echo(delivery)]

    async def play() -> None:
        stop, now = asyncio.Event(), asyncio.get_running_loop().time
        async with world.consumer() as consumer:
            settings = replace(SETTINGS, drain_grace_s=5, revoke_grace_s=1, fetch_timeout_s=60)
            running = asyncio.create_task(world.build(consumer, handle, settings).run(stop))
            began = now()
            if not fails:
                await asyncio.sleep(0.1)
                stop.set()
            await asyncio.wait({running})
            assert now() - began == (1 if fails else 3)
        assert isinstance(running.exception(), ZeroDivisionError) == fails

    world.send(1, *([2] if fails else []))
    simulate(play())
    assert (world.get_numbers(OUT), world.get_committed()) == (([], None) if fails else ([1], 1))


async def test_stop_during_a_retry_delay_is_immediate(world: World) -> None:
    world.send(1)

    async with (
        asyncio.timeout(DEADLINE_S),
        world.running(failing(lambda _: busy()), replace(SETTINGS, drain_grace_s=60)),
    ):
        await until(lambda: world.get_committed() == 1)

    assert world.get_committed(Partition(RETRY, 0)) is None


async def test_handler_exceeding_the_drain_timeout_is_cancelled_and_not_committed(world: World) -> None:
    gates = Gates()
    world.send(0, 1)

    async with world.running(gates.handle):
        await until(lambda: gates.begun == [0, 1])
        gates.open(0)
        await until(lambda: world.notes.handled == [0])

    assert world.get_committed() == 1
    assert world.get_numbers(OUT) == [0]


async def test_cancelling_the_loop_cancels_its_handlers(world: World) -> None:
    gates = Gates()
    world.send(1)

    async with world.consumer() as consumer:
        run = asyncio.create_task(world.build(consumer, gates.handle).run(asyncio.Event()))
        await until(lambda: gates.begun == [1])
        run.cancel()
        await asyncio.wait({run})

    assert run.cancelled()
    assert gates.cancelled == [1]
    assert world.get_committed() is None


async def test_lane_resumes_when_another_consumer_finished_its_requeued_record(world: World) -> None:
    async with world.running(failing(lambda n: busy() if n == 1 else None)) as consumer:
        async with world.consumer() as other:
            assert other.get_assignment() == {Partition(RETRY, 0)}
            world.send(1, key=b"lane")
            await until(lambda: has_records(world, RETRY, 1))
            await other.commit({Partition(RETRY, 0): 1})
        await until(lambda: len(consumer.get_assignment()) == 2)
        world.send(2, key=b"lane")
        await until(lambda: world.get_numbers(OUT) == [2])


@pytest.mark.parametrize("turn", [0, 1])  # whichever partition is read first
async def test_requeued_records_go_first_when_partitions_are_reassigned(world: World, turn: int) -> None:
    class Asking(MemoryConsumer):
        async def fetch_lag(self, partition: Partition) -> int | None:
            await let_others_run()  # yields to the event loop, as on Kafka
            return await super().fetch_lag(partition)

    put_back = [
        build_retry(
            Delivery(Record(IN, key, value), 0, offset, 0), busy(), topic=RETRY, attempt=2, not_before_ms=FAR_MS
        )
        for offset, (key, value) in enumerate([(b"7", b"7"), (b"lane", b"1")])
    ]
    async with world.running(handle_echo, replace(SETTINGS, max_in_flight=1), kind=Asking) as consumer:
        world.send(0, 0)
        await until(lambda: world.get_committed() == 2)
        other = world.consumer()
        await other.__aenter__()
        for record in put_back:
            world.broker.append(record)
        world.send(2, key=b"lane")
        await other.crash()
        assert len(consumer.get_assignment()) == 2
        consumer._turn = turn
        await world.poll_some_more()
        assert world.get_numbers(OUT) == [0, 0]
        await until(lambda: pass_time(world) and len(world.get_records(OUT)) == 5)
    assert [value for value in world.get_numbers(OUT) if value != 7] == [0, 0, 1, 2]


async def test_revocation_cancels_work_past_the_grace_period_and_commits_the_rest(
    world: World,
) -> None:
    """The next owner redoes the work. Running both at once would waste an evaluation or send a record twice."""
    gates = Gates()
    world.send(0, 1)
    async with world.running(gates.handle):
        await until(lambda: gates.begun == [0, 1])
        gates.open(0)
        await until(lambda: world.notes.handled == [0])
        async with world.consumer():
            assert (gates.cancelled, world.get_committed()) == ([1], 1)
        gates.open(1)
        await until(lambda: world.get_committed() == 2)


async def test_work_finished_in_the_grace_period_is_committed_before_revocation(world: World) -> None:
    gates = Gates()
    world.send(0)

    async with world.running(gates.handle, replace(SETTINGS, revoke_grace_s=5)):
        await until(lambda: gates.begun == [0])
        other = world.consumer()
        joining = asyncio.create_task(other.__aenter__())
        await asyncio.sleep(0)
        gates.open(0)
        await joining
        assert world.get_committed() == 1
        await other.crash()

    assert gates.begun == [0]


class RacingConsumer(MemoryConsumer):
    """Consumer that loses its partitions right after a fetch, before the loop sees the records, as Kafka can."""

    def __init__(self, broker: MemoryBroker, race: Callable[[], Awaitable[None]]) -> None:
        super().__init__(broker, group=GROUP, topics=list_topics([IN], GROUP))
        self._race = race
        self._has_raced = False

    async def fetch(self, *, max_records: int, timeout_s: float) -> Sequence[Delivery]:
        deliveries = await super().fetch(max_records=max_records, timeout_s=timeout_s)
        if deliveries and not self._has_raced:
            self._has_raced = True
            await self._race()
        return deliveries


@pytest.mark.parametrize("comes_back", [True, False])
async def test_records_are_handled_once_despite_a_revocation_after_the_fetch(world: World, comes_back: bool) -> None:
    others: list[MemoryConsumer] = []
    seen: list[int] = []

    async def let_another_join() -> None:
        others.append(await world.consumer().__aenter__())
        if comes_back:
            await others[0].__aexit__(None, None, None)

    async def handle(delivery: Delivery) -> Sequence[Record]:
        seen.append(number(delivery))
        return []

    world.send(*range(5))
    stop = asyncio.Event()
    async with RacingConsumer(world.broker, let_another_join) as consumer:
        running = asyncio.create_task(world.build(consumer, handle).run(stop))
        await until(lambda: bool(others))
        await world.poll_some_more()
        if not comes_back:
            is_ours = ONLY in consumer.get_assignment()
            assert seen == (list(range(5)) if is_ours else [])
            await others[0].__aexit__(None, None, None)
        await until(lambda: world.get_committed() == 5)
        stop.set()
        await running
    assert seen == list(range(5))


async def test_commit_failure_on_one_partition_does_not_block_the_others() -> None:
    class Refusing(MemoryConsumer):
        async def commit(self, offsets: Mapping[Partition, int]) -> None:
            if Partition(IN, 0) in offsets:
                raise Retry(Reason.BUS_UNREACHABLE, "commit offsets")
            await super().commit(offsets)

    world = make_world(partitions=2)
    world.send(*range(8))
    end = len([one for one in world.broker.get_deliveries(IN) if one.partition == 1])
    assert end > 0
    async with world.running(handle_echo, kind=Refusing):
        await until(lambda: world.get_committed(Partition(IN, 1)) == end)
    assert world.get_committed() is None


# Order within a lane


async def test_later_records_of_a_lane_follow_a_requeued_record(world: World) -> None:
    failures = {1: [busy(), busy()]}
    world.send(1, 2, 3, key=b"lane")
    world.send(4)

    async with world.running(failing(lambda n: failures[n].pop() if failures.get(n) else None)):
        await until(lambda: world.get_committed() == 4)
        assert world.get_numbers(OUT) == [4]
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [4, 1, 2, 3])

    assert not world.get_records(DEAD)


async def test_lane_order_behind_a_requeued_record_survives_a_restart(world: World) -> None:
    """The order also holds when the later record is fetched first."""
    world.send(7)
    world.send(1, key=b"lane")
    async with world.running(failing(lambda _: busy())):
        await until(lambda: world.get_committed() == 2)
    world.send(2, key=b"lane")

    async with world.running(handle_echo, replace(SETTINGS, max_in_flight=1)):  # it fetches one at a time
        await world.poll_some_more()
        assert world.get_numbers(OUT) == []
        await until(lambda: pass_time(world) and len(world.get_records(OUT)) == 3)
    assert [value for value in world.get_numbers(OUT) if value != 7] == [1, 2]


async def test_restart_handles_more_requeued_records_than_the_buffer_holds(world: World) -> None:
    world.send(*range(5))
    async with world.running(failing(lambda _: busy())):
        await until(lambda: world.get_committed() == 5)

    async with world.running(handle_echo, replace(SETTINGS, max_put_back=2)):
        await until(lambda: pass_time(world) and sorted(world.get_numbers(OUT)) == list(range(5)))


async def test_lane_continues_after_a_record_is_abandoned(world: World) -> None:
    world.send(1, 2, key=b"lane")
    settings = replace(SETTINGS, max_attempts=2)
    async with world.running(failing(lambda n: busy() if n == 1 else None), settings):
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [2])
    assert world.get_numbers(DEAD) == [1]


async def test_premature_record_is_requeued_without_using_an_attempt(world: World) -> None:
    calls: list[int] = []

    def early(_number: int) -> Exception | None:
        calls.append(world.clock.now_ms())
        return TooEarly(Reason.NO_SEED, "seed block is not there") if len(calls) <= 5 else None

    world.send(1)
    async with world.running(failing(early), replace(SETTINGS, max_attempts=2)):
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [1])
    assert {record.headers[Header.ATTEMPT] for record in world.get_records(RETRY)} == {b"1"}
    for called_ms, record in zip(calls, world.get_records(RETRY), strict=False):
        assert int(record.headers[Header.NOT_BEFORE]) > called_ms


@pytest.mark.parametrize("lane", [lane_by_key, no_lane])
async def test_copies_of_a_requeued_record_are_merged(world: World, lane: Lane) -> None:
    """After a crash, all uncommitted retries of a record are delivered again."""
    for attempt in range(2, 7):
        requeue(world, 1, attempt=attempt)

    async with world.running(Route(failing(lambda _: busy()), lane)):
        await world.poll_some_more()
        assert not world.get_committed(Partition(RETRY, 0))  # so another crash loses nothing
        world.clock.advance(FAR_MS - START_MS)
        await until(lambda: world.get_committed(Partition(RETRY, 0)) == 5)
    assert world.notes.retried == [(1, 2)]

    async with world.running(Route(handle_echo, lane)):
        await until(lambda: pass_time(world) and world.get_committed(Partition(RETRY, 0)) == 6)
    assert world.get_numbers(OUT) == [1]


async def test_merged_copy_keeps_the_order_of_its_lane(world: World) -> None:
    world.send(7)
    world.send(2, key=b"lane")
    requeue(world, 1)
    requeue(world, 1)

    async with world.running(handle_echo):
        await until(lambda: world.get_committed() == 2)
        assert world.get_numbers(OUT) == [7]
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [7, 1, 2])


async def test_different_records_at_a_reused_offset_are_both_retried(world: World) -> None:
    requeue(world, 1)
    requeue(world, 2)

    async with world.running(handle_echo):
        await world.poll_some_more()
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [1, 2])


async def test_retry_that_arrives_before_its_acknowledgement_stays_first_in_its_lane(world: World) -> None:
    class LateProducer:
        async def send(self, records: Sequence[Record]) -> None:
            await world.broker.producer().send(records)
            await world.poll_some_more()

    failures = {1: busy()}
    requeue(world, 1)

    async with world.consumer() as consumer, asyncio.TaskGroup() as tasks:
        loop = world.build(consumer, failing(lambda n: failures.pop(n, None)), producer=LateProducer())
        tasks.create_task(loop.run(stop := asyncio.Event()))
        world.clock.advance(FAR_MS - START_MS)
        await until(lambda: world.get_committed(Partition(RETRY, 0)) == 1)
        world.send(7)
        world.send(2, key=b"lane")
        await until(lambda: world.get_committed() == 2)
        await until(lambda: pass_time(world) and has_records(world, OUT, 3))
        stop.set()
    assert world.get_numbers(OUT) == [7, 1, 2]


async def test_waiting_retry_is_not_committed_after_a_rewind(world: World) -> None:
    requeue(world, 1)

    async with world.running(handle_echo) as consumer:
        await world.poll_some_more()
        consumer.assign(consumer.get_assignment())  # reads again from the committed offsets
        await world.poll_some_more()

    assert world.notes.most_put_back == 1
    assert not world.get_committed(Partition(RETRY, 0))


async def test_replayed_dead_letter_keeps_its_attempts_beside_an_exhausted_copy(world: World) -> None:
    failures = [None, busy(), busy()]
    requeue(world, 1, attempt=SETTINGS.max_attempts)
    requeue(world, 1, attempt=1)

    async with world.running(failing(lambda _: failures.pop())):
        await world.poll_some_more()
        await until(lambda: pass_time(world) and world.get_numbers(OUT) == [1])


def requeue(world: World, value: int, *, attempt: int = 2) -> None:
    """Put a record on the retry topic, as if it had come from the input's first offset."""
    original = Delivery(Record(IN, b"lane", str(value).encode()), 0, 0, 0)
    world.broker.append(build_retry(original, busy(), topic=RETRY, attempt=attempt, not_before_ms=FAR_MS))


def pass_time(world: World) -> bool:
    world.clock.advance(1_000)
    return True


# Crashing anywhere


class CrashError(Exception):
    """Simulates a crash of the process."""


class Fuse:
    """Fault injector that crashes before or after the nth side effect, and on every later one."""

    def __init__(self, effects: int, *, is_after: bool) -> None:
        self.left = effects
        self._is_after = is_after

    async def burn(self, effect: Awaitable[None]) -> None:
        self.left -= 1
        if self.left >= 0 or (self.left == -1 and self._is_after):
            await effect
        elif asyncio.iscoroutine(effect):
            effect.close()
        if self.left < 0:
            raise CrashError


class FusedProducer:
    def __init__(self, producer: Producer, fuse: Fuse) -> None:
        self._producer = producer
        self._fuse = fuse

    async def send(self, records: Sequence[Record]) -> None:
        await self._fuse.burn(self._producer.send(records))


class FusedConsumer(MemoryConsumer):
    fuse: Fuse

    async def commit(self, offsets: Mapping[Partition, int]) -> None:
        await self.fuse.burn(super().commit(offsets))


@pytest.mark.parametrize("is_after", [False, True])
@pytest.mark.parametrize("effects", range(12))
async def test_restart_after_a_crash_at_any_side_effect_loses_nothing(
    world: World, effects: int, is_after: bool
) -> None:
    """With twelve records, some retried and some rejected, the outputs are the same for every crash point."""
    fuse = Fuse(effects, is_after=is_after)
    tried: set[int] = set()

    async def handle(delivery: Delivery) -> Sequence[Record]:
        if number(delivery) % 4 == 0 and number(delivery) not in tried:
            tried.add(number(delivery))
            raise busy()
        if number(delivery) % 4 == 1:
            raise refused()
        return [echo(delivery)]

    world.send(*range(12))
    crashing = FusedConsumer(world.broker, group=GROUP, topics=frozenset(list_topics([IN], GROUP)))
    crashing.fuse = fuse
    async with crashing, asyncio.timeout(DEADLINE_S):
        loop = world.build(
            crashing,
            handle,
            replace(SETTINGS, max_in_flight=4, fetch_timeout_s=0.001),
            FusedProducer(world.broker.producer(), fuse),  # type: ignore[arg-type]  # opened elsewhere
        )
        with pytest.raises(CrashError):
            await loop.run(asyncio.Event())
        await crashing.crash()

    async with world.running(handle):
        await until(lambda: world.get_committed() == 12)
        world.clock.advance(SETTINGS.max_delay_ms)
        expected = {0, 2, 3, 4, 6, 7, 8, 10, 11}
        await until(lambda: set(world.get_numbers(OUT)) == expected)

    assert set(world.get_numbers(OUT)) == expected
    assert set(world.get_numbers(DEAD)) == {1, 5, 9}


def test_settings_reject_a_record_size_limit_above_the_retained_size() -> None:
    ConsumerLoopSettings(group=GROUP, max_record_bytes=MAX_KEPT_BYTES)
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        ConsumerLoopSettings(group=GROUP, max_record_bytes=MAX_KEPT_BYTES + 1)


async def test_rewound_partition_is_handled_and_committed_again(world: World) -> None:
    """The Kafka client rewinds like this when a broker has lost the end of its log."""
    gates = Gates()
    gates.open(0, 1)
    world.send(0, 1)
    async with world.running(Route(gates.handle, no_lane)) as consumer:
        await until(lambda: world.get_committed() == 2)
        gates._gates[1].clear()
        consumer._positions[ONLY] = 0
        await until(lambda: world.get_committed() == 1)
        gates.open(1)
        await until(lambda: world.get_committed() == 2)
    assert gates.begun == [0, 1, 0, 1]
