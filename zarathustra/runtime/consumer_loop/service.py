"""Connects a service to Kafka and builds its consumer loop with telemetry."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass

from zarathustra.bus.kafka.admin import check_topics
from zarathustra.bus.kafka.batches import skip_short_records
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.port import Consumer, Producer
from zarathustra.bus.topics import group_topics
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.consumer_group import join_group
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop
from zarathustra.runtime.consumer_loop.routes import Routes, list_topics
from zarathustra.runtime.consumer_loop.telemetry import LoopTelemetry
from zarathustra.runtime.leader_election import Candidate, build_candidate
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.traced_producer import trace_records

RunLoop = Callable[[asyncio.Event], Awaitable[None]]
"""Handles records until the event is set."""


@dataclass(frozen=True)
class Bus:
    """A service's Kafka clients: an open producer, a consumer that the loop opens, and a leader election candidate."""

    consumer: Consumer
    producer: Producer
    group: str
    candidate: Candidate


@asynccontextmanager
async def open_kafka(
    settings: BusSettings, runtime: Runtime, *, group: str, topics: tuple[str, ...]
) -> AsyncIterator[Bus]:
    """Connect to Kafka, and yield a service's clients.

    Raises Retry(BUS_UNREACHABLE), and Invalid(BAD_SETTING) if the dead-letter topic is missing or compressed.

    The dead-letter topic is checked now, because without it the loop would hang on the first invalid record.
    """
    skip_short_records()
    access, instance_id = settings.bus_access, settings.kafka_instance_id
    consumer = KafkaConsumer(access, group=group, topics=list_topics(topics, group), instance_id=instance_id)
    candidate = build_candidate(access, group, runtime, instance_id=instance_id)
    await check_topics(access, [group_topics(group).dead_letters])
    async with KafkaProducer(access, client_id=group) as producer:
        yield Bus(consumer, trace_records(producer, runtime.tracer), group, candidate)


def build_consumer_loop(bus: Bus, handlers: Routes, runtime: Runtime, settings: ConsumerLoopSettings) -> RunLoop:
    """Return a function that joins the consumer group and runs the loop, with the service's metrics and log.

    The function can be called again after it returns. It propagates fatal errors, such as a bug in a handler.
    """
    observer = LoopTelemetry(runtime.metrics, lambda: runtime.note_turn(bus.group), runtime.tracer)

    async def run(stop: asyncio.Event) -> None:
        async with AsyncExitStack() as stack:
            if not await join_group(bus.consumer, stack, runtime=runtime, stop=stop, name="group"):
                return
            loop = ConsumerLoop(
                bus.consumer,
                bus.producer,
                handlers,
                settings,
                clock=Clock(now_ms=runtime.now_ms, sleep=asyncio.sleep),
                random=runtime.random,
                observer=observer,
            )
            try:
                await loop.run(stop)
            finally:
                runtime.end_turns(bus.group)

    return run
