"""Tests of how the broker and our consumers handle records from untrusted producers."""

import pytest
from aiokafka import AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import MessageSizeTooLargeError

from tests.kit.bus.buses import KafkaBus, catalogue_of, unique_name
from tests.kit.bus.records import HEADER_NAME, numbered, read, spoil_header, values
from zarathustra.bus.topics import load_catalogue

pytest_plugins = ["tests.kit.bus.kafka_fixture"]


async def test_record_size_limit_applies_to_the_uncompressed_length(kafka_bootstrap: str) -> None:
    """Otherwise a few hundred compressed bytes could fill the memory of every consumer."""
    topic = unique_name("topic")
    catalogue = catalogue_of(topic)
    await KafkaBus(kafka_bootstrap).create(catalogue)
    (spec,) = catalogue.topics
    limits = {"max_request_size": 4 * spec.max_record_bytes, "max_batch_size": 4 * spec.max_record_bytes}
    async with AIOKafkaProducer(bootstrap_servers=kafka_bootstrap, compression_type="gzip", **limits) as producer:
        await producer.send_and_wait(topic, bytes(spec.max_record_bytes // 2))
        with pytest.raises(MessageSizeTooLargeError):
            await producer.send_and_wait(topic, bytes(2 * spec.max_record_bytes))


async def test_consumer_skips_compressed_records(kafka_bootstrap: str) -> None:
    """Redpanda and Confluent Cloud do not decompress, so 10 KB on the topic could become 10 MB in each consumer."""
    catalogue, topic, bus = load_catalogue(), unique_name("topic"), KafkaBus(kafka_bootstrap)
    admin = AIOKafkaAdminClient(bootstrap_servers=kafka_bootstrap)
    await admin.start()
    configs = {"compression.type": "producer", "max.message.bytes": str(catalogue.topics[0].max_record_bytes)}
    await admin.create_topics([NewTopic(topic, 1, 1, topic_configs=configs)])
    await admin.close()
    limits = {"max_request_size": 20_000_000, "max_batch_size": 20_000_000}
    async with AIOKafkaProducer(bootstrap_servers=kafka_bootstrap, compression_type="gzip", **limits) as stranger:
        await stranger.send_and_wait(topic, bytes(10_000_000))
    async with bus.producer() as producer:
        await producer.send(numbered(topic, ["k"], 3))
    async with bus.consumer(unique_name("group"), [topic]) as consumer:
        deliveries = await read(consumer, 3)
    assert (values(deliveries), deliveries[0].offset) == ([0, 1, 2], 1)


async def test_broker_clock_overrides_producer_timestamps(kafka_bootstrap: str) -> None:
    """Producer timestamps a week apart would each start a log segment, and thousands of those stop a broker."""
    topic, bus = unique_name("topic"), KafkaBus(kafka_bootstrap)
    await bus.create(catalogue_of(topic, partitions=1))
    async with AIOKafkaProducer(bootstrap_servers=kafka_bootstrap) as stranger:
        sent = [await stranger.send_and_wait(topic, b"", timestamp_ms=week * 604_800_001) for week in range(3)]
    assert min(one.timestamp for one in sent) > 604_800_001 * 52 * 50


async def test_non_text_header_does_not_block_later_records(kafka_bootstrap: str) -> None:
    """The broker accepts a header name that is not UTF-8, which could block every consumer of the topic forever."""
    topic, bus = unique_name("topic"), KafkaBus(kafka_bootstrap)
    await bus.create(catalogue_of(topic, partitions=1))
    async with AIOKafkaProducer(bootstrap_servers=kafka_bootstrap) as stranger:
        batch = stranger.create_batch()
        batch.append(timestamp=None, key=b"k", value=b"0", headers=[(HEADER_NAME, b"")])
        batch._buffer = bytearray(spoil_header(bytes(batch._build())))
        await (await stranger.send_batch(batch, topic, partition=0))
    async with bus.producer() as producer:
        await producer.send(numbered(topic, ["k"], 3))
    async with bus.consumer(unique_name("group"), [topic]) as consumer:
        deliveries = await read(consumer, 3)
    assert (values(deliveries), deliveries[0].offset) == ([0, 1, 2], 1)
