"""Tests that running consumers skip no record when their broker loses its data."""

import asyncio
import shutil
from contextlib import AsyncExitStack, suppress

from devnet.parts.kafka import KafkaBroker
from tests.kit.bus.records import read
from tests.kit.waiting import within
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.records import Record
from zarathustra.bus.topics import Profile, group_topics
from zarathustra.core.errors import Retry

GROUP = "survivor"
TOPIC = group_topics(GROUP).retry
OLD, NEW = [b"old 0", b"old 1", b"old 2"], [b"new %d" % number for number in range(6)]


async def fill(broker, values):
    access = BusAccess(broker.bootstrap_servers)
    await create_topics(access, profile=Profile.TEST, groups=[GROUP])
    async with KafkaProducer(access, client_id="test") as producer:
        await producer.send([Record(TOPIC, b"key", value) for value in values])


async def read_through(consumer, last):
    values = []
    while last not in values:
        with suppress(Retry):
            values += [delivery.record.value for delivery in await consumer.fetch(max_records=10, timeout_s=0.2)]
    return values


async def test_consumers_read_a_new_log_that_has_grown_past_their_offsets(tmp_path):
    broker = KafkaBroker(folder := tmp_path / "kafka")
    hidden = KafkaBroker(folder, controller_port=broker.controller_port)  # fills the log where no consumer sees it
    access, revoked = BusAccess(broker.bootstrap_servers), asyncio.Event()
    async with AsyncExitStack() as stack:
        stack.push_async_callback(broker.kill)
        stack.push_async_callback(hidden.kill)
        await broker.start()
        await fill(broker, OLD[:-1])
        reader = await stack.enter_async_context(KafkaConsumer(access, group=None, topics=[TOPIC]))
        await read(reader, len(OLD) - 1)
        for connection in list(reader._consumer._client._conns.values()):
            connection.close()
        await fill(broker, OLD[-1:])
        assert await within(read_through(reader, OLD[-1])) == OLD[-1:]  # a mere reconnection repeats nothing

        member = await stack.enter_async_context(KafkaConsumer(access, group=GROUP, topics=[TOPIC]))
        *_, last = await read(member, len(OLD))

        async def commit_as_a_service_does(_partitions):
            with suppress(Retry):
                await member.commit({last.get_partition(): last.offset + 1})
            revoked.set()

        member.on_revoke(commit_as_a_service_does)
        await broker.kill()
        shutil.rmtree(folder)
        await hidden.start()
        await fill(hidden, NEW)
        await hidden.stop()
        await broker.start()
        await within(revoked.wait())
        found = [await within(read_through(consumer, NEW[-1])) for consumer in (reader, member)]
        assert found == [NEW, NEW]
