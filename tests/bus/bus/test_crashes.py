"""Tests that no acknowledged record is lost when a broker or consumer is killed, or the group rebalances."""

import asyncio
import os
import signal
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

import pytest

from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from tests.kit.bus.buses import catalogue_of, unique_name
from tests.kit.bus.records import fetching, numbered, values
from tests.kit.runbooks import run_section
from tests.kit.waiting import until
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics, fetch_broker_count
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.records import Delivery, Partition, Record
from zarathustra.bus.topics import Profile
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop
from zarathustra.runtime.consumer_loop.observer import SilentObserver
from zarathustra.runtime.consumer_loop.routes import list_topics

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

KEYS = [f"task-{i}" for i in range(64)]
SESSION_TIMEOUT_MS = 6_000


@pytest.fixture
async def own_broker(tmp_path: Path) -> AsyncIterator[KafkaBroker]:
    """A broker that the test may kill."""
    broker = KafkaBroker(tmp_path)
    await broker.start()
    yield broker
    await broker.stop()


async def create(bootstrap_servers: str, group: str = "", *names: str) -> None:
    await create_topics(
        BusAccess(bootstrap_servers),
        profile=Profile.TEST,
        groups=[group] if group else [],
        catalogue=catalogue_of(*names),
    )


async def create_filled(bootstrap_servers: str, count: int) -> tuple[str, str, str]:
    """Create a source topic with `count` records and an empty topic; return their names and that of a group."""
    source, out, group = unique_name("in"), unique_name("out"), unique_name("group")
    await create(bootstrap_servers, group, source, out)
    async with KafkaProducer(BusAccess(bootstrap_servers), client_id="p") as producer:
        await producer.send(numbered(source, KEYS, count))
    return source, out, group


async def read_everything(bootstrap_servers: str, topic: str, enough: set[int]) -> list[int]:
    """Read a topic from the start until all values in `enough` have arrived. Later records may be missing."""
    found: list[int] = []
    async with KafkaConsumer(BusAccess(bootstrap_servers), group=unique_name("audit"), topics=[topic]) as consumer:
        async with asyncio.timeout(60):
            while not enough <= set(found):
                found += values(await consumer.fetch(max_records=5_000, timeout_s=0.2))
    return found


class Worker:
    """An in-process consumer loop on Kafka. Its handler waits for `gate`, then copies the record to `out`."""

    def __init__(self, bootstrap_servers: str, group: str, source: str, out: str) -> None:
        self.begun: list[int] = []
        self.cancelled: list[int] = []
        self.gate = asyncio.Event()
        self.consumer = KafkaConsumer(
            BusAccess(bootstrap_servers),
            group=group,
            topics=list_topics([source], group),
            session_timeout_ms=SESSION_TIMEOUT_MS,
        )
        self._producer = KafkaProducer(BusAccess(bootstrap_servers), client_id="worker")
        self._source = source
        self._out = out
        self._settings = ConsumerLoopSettings(group=group, revoke_grace_s=0.2, first_delay_ms=100)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Worker]:
        stop = asyncio.Event()
        async with self._producer, self.consumer, asyncio.TaskGroup() as tasks:
            loop = ConsumerLoop(
                self.consumer,
                self._producer,
                {self._source: self._copy},
                self._settings,
                clock=Clock(lambda: time.time_ns() // 1_000_000, asyncio.sleep),
                random=Random(1),
                observer=SilentObserver(),
            )
            tasks.create_task(loop.run(stop))
            yield self
            stop.set()

    async def _copy(self, delivery: Delivery) -> Sequence[Record]:
        number = int(delivery.record.value)
        self.begun.append(number)
        try:
            await self.gate.wait()
        except asyncio.CancelledError:
            self.cancelled.append(number)
            raise
        return [Record(self._out, delivery.record.key, delivery.record.value)]


async def test_killed_broker_keeps_every_acknowledged_record(own_broker: KafkaBroker) -> None:
    total, batch = 20_000, 200
    topic = unique_name("topic")
    await create(own_broker.bootstrap_servers, "", topic)
    records = numbered(topic, KEYS, total)
    acknowledged: set[int] = set()

    async def produce() -> None:
        async with KafkaProducer(BusAccess(own_broker.bootstrap_servers), client_id="producer") as producer:
            for start in range(0, total, batch):
                chunk = records[start : start + batch]
                while True:
                    try:
                        await producer.send(chunk)
                        break
                    except Retry:
                        continue
                acknowledged.update(int(record.value) for record in chunk)

    producing = asyncio.create_task(produce())
    await until(lambda: len(acknowledged) >= total // 4)
    await own_broker.kill()
    survivors = set(acknowledged)
    assert len(survivors) < total
    await own_broker.start()
    async with asyncio.timeout(120):
        await producing

    found = await read_everything(own_broker.bootstrap_servers, topic, acknowledged)
    assert survivors <= set(found)
    assert set(found) == set(range(total))


@pytest.mark.slow
async def test_broker_restored_by_the_runbook_has_its_records(own_broker: KafkaBroker, tmp_path: Path) -> None:
    topic, _, _ = await create_filled(own_broker.bootstrap_servers, 100)
    await own_broker.kill()
    run_section("Back up a data folder", tmp_path, DATA_DIR="log")
    (tmp_path / "log").rename(tmp_path / "lost")
    run_section("Restore a data folder", tmp_path, DATA_DIR="log")
    await own_broker.start()
    assert set(await read_everything(own_broker.bootstrap_servers, topic, set(range(100)))) == set(range(100))


async def test_consumer_loop_survives_a_broker_restart(own_broker: KafkaBroker) -> None:
    source, out, group = unique_name("in"), unique_name("out"), unique_name("group")
    await create(own_broker.bootstrap_servers, group, source, out)
    worker = Worker(own_broker.bootstrap_servers, group, source, out)

    async with worker.running():
        async with KafkaProducer(BusAccess(own_broker.bootstrap_servers), client_id="p") as producer:
            await producer.send(numbered(source, KEYS, 100))
        await until(lambda: len(set(worker.begun)) >= 64)
        await own_broker.kill()
        worker.gate.set()  # the results now go to a broker that is down
        await own_broker.start()
        found = await read_everything(own_broker.bootstrap_servers, out, set(range(100)))

    assert set(found) == set(range(100))


async def test_next_consumer_resumes_the_work_of_a_killed_one(kafka_bootstrap: str) -> None:
    total = 2_000
    source, out, group = await create_filled(kafka_bootstrap, total)

    command = [sys.executable, "-m", "tests.kit.bus.kafka_worker", kafka_bootstrap, group, source, out]
    audit = KafkaConsumer(BusAccess(kafka_bootstrap), group=unique_name("audit"), topics=[out])
    async with audit, fetching(audit) as copies:
        first = await asyncio.create_subprocess_exec(*command)
        await until(lambda: len(copies) >= total // 10)
        first.kill()
        await first.wait()
        seen_by_first = len(copies)

        second = await asyncio.create_subprocess_exec(*command)
        await until(lambda: len(set(values(copies))) == total)
        second.terminate()
        await second.wait()

    assert seen_by_first < total
    assert set(values(copies)) == set(range(total))
    # It resumed at the committed offset instead of starting over. 16 records and one fetch were in flight.
    assert len(copies) - total <= 200


async def test_no_record_is_lost_when_a_member_joins_during_long_work(kafka_bootstrap: str) -> None:
    total = 120
    source, out, group = await create_filled(kafka_bootstrap, total)

    first = Worker(kafka_bootstrap, group, source, out)
    second = Worker(kafka_bootstrap, group, source, out)
    async with first.running():
        await until(lambda: len(first.begun) == len(KEYS))  # one record of each key is handled, the rest wait
        async with second.running():
            await until(lambda: bool(second.begun and first.consumer.get_assignment()))
            assert first.cancelled
            first.gate.set()
            second.gate.set()
            found = await read_everything(kafka_bootstrap, out, set(range(total)))

    assert set(found) == set(range(total))
    async with KafkaConsumer(BusAccess(kafka_bootstrap), group=group, topics=[source]) as successor:
        committed = [await successor.fetch_committed(Partition(source, number)) for number in range(3)]
    assert sum(offset or 0 for offset in committed) == total


async def test_member_stays_in_the_group_when_work_outlasts_the_session_timeout(kafka_bootstrap: str) -> None:
    source, out, group = await create_filled(kafka_bootstrap, 30)

    worker = Worker(kafka_bootstrap, group, source, out)
    async with worker.running():
        await until(lambda: len(worker.begun) == 30)
        begun_s = time.monotonic()
        await until(lambda: time.monotonic() - begun_s > 1.5 * SESSION_TIMEOUT_MS / 1000)
        worker.gate.set()
        await read_everything(kafka_bootstrap, out, set(range(30)))

    assert not worker.cancelled
    assert len(worker.begun) == 30


async def test_quick_restart_of_a_static_member_does_not_move_other_partitions(kafka_bootstrap: str) -> None:
    topic, group = unique_name("topic"), unique_name("group")
    await create(kafka_bootstrap, "", topic)
    revoked: list[frozenset[Partition]] = []

    async def on_revoke(partitions: frozenset[Partition]) -> None:
        revoked.append(partitions)

    def member(name: str) -> KafkaConsumer:
        return KafkaConsumer(
            BusAccess(kafka_bootstrap), group=group, topics=[topic], instance_id=name, session_timeout_ms=20_000
        )

    async with member("pod-0") as stays, fetching(stays) as got:
        async with member("pod-1") as leaves, fetching(leaves):
            await until(lambda: len(stays.get_assignment() | leaves.get_assignment()) == 3)
            await until(lambda: bool(leaves.get_assignment() and stays.get_assignment()))
            kept, given = stays.get_assignment(), leaves.get_assignment()
            stays.on_revoke(on_revoke)
        async with member("pod-1") as returns, fetching(returns) as got_too:
            await until(lambda: returns.get_assignment() == given)
            async with KafkaProducer(BusAccess(kafka_bootstrap), client_id="p") as producer:
                await producer.send(numbered(topic, KEYS, 100))
            await until(lambda: len(got) + len(got_too) == 100)

        assert stays.get_assignment() == kept
    assert not revoked


async def test_clients_raise_retry_when_the_broker_is_unreachable(tmp_path: Path) -> None:
    address = f"127.0.0.1:{find_free_port()}"

    for client in (
        KafkaProducer(BusAccess(address), client_id="p"),
        KafkaConsumer(BusAccess(address), group="g", topics=["t"]),
    ):
        with pytest.raises(Retry) as caught:
            await client.__aenter__()
        assert caught.value.reason is Reason.BUS_UNREACHABLE
    with pytest.raises(Retry):
        await create(address, "", "t")


@pytest.mark.slow
async def test_broker_exits_when_its_parent_is_killed(tmp_path: Path) -> None:
    script = (
        "import asyncio, sys; from pathlib import Path; from devnet.parts.kafka import KafkaBroker\n"
        "async def main():\n"
        "    broker = KafkaBroker(Path(sys.argv[1]))\n"
        "    await broker.start()\n"
        "    print(broker.pid, broker.bootstrap_servers, flush=True)\n"
        "    await asyncio.Event().wait()\n"
        "asyncio.run(main())\n"
    )
    parent = await asyncio.create_subprocess_exec(
        sys.executable, "-c", script, str(tmp_path), stdout=asyncio.subprocess.PIPE
    )
    assert parent.stdout is not None
    pid, address = (await parent.stdout.readline()).decode().split()
    assert await fetch_broker_count(BusAccess(address)) == 1

    parent.send_signal(signal.SIGKILL)
    await parent.wait()

    await until(lambda: not is_running(int(pid)))


def is_running(pid: int) -> bool:
    """Return whether the process is running and is not a zombie."""
    try:
        os.kill(pid, 0)
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except ProcessLookupError, FileNotFoundError:
        return False
    return state != "Z"
