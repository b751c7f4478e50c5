"""Tests for how Kafka client errors are translated, and for the connection while no broker is reachable."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest
from aiokafka.client import AIOKafkaClient
from aiokafka.errors import (
    CommitFailedError,
    IllegalStateError,
    InvalidProducerIdMapping,
    KafkaConnectionError,
    KafkaError,
    KafkaTimeoutError,
    MessageSizeTooLargeError,
    ProducerFenced,
    RecordTooLargeError,
    TopicAuthorizationFailedError,
)

from tests.kit.waiting import let_others_run
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.connection import build_options, kafka_errors, start_client, stop_client
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.reasons import Reason


class Client:
    """Fake Kafka client that has only `start` and `stop`."""

    def __init__(self, stop: Callable[[], Awaitable[object]], start: Callable[[], Awaitable[object]] | None = None):
        self.stop, self.start = stop, start


async def test_stop_succeeds_if_the_client_leaks_an_internal_cancellation() -> None:
    async def wait_for_cancelled_request() -> None:
        request = asyncio.create_task(asyncio.sleep(60))
        await asyncio.sleep(0)
        request.cancel()
        await request

    await stop_client(Client(wait_for_cancelled_request), 1.0)


async def test_cancelling_stop_propagates_the_cancellation() -> None:
    stopping = asyncio.create_task(stop_client(Client(asyncio.Event().wait), 60.0))
    await let_others_run()
    stopping.cancel()
    with pytest.raises(asyncio.CancelledError):
        await stopping


async def test_stop_times_out_if_no_broker_responds() -> None:
    with pytest.raises(Retry, match="bus_unreachable"):
        await stop_client(Client(asyncio.Event().wait), 0.01)


async def test_client_falls_back_to_bootstrap_servers_if_no_known_broker_responds() -> None:
    client = AIOKafkaClient(**build_options(BusAccess("127.0.0.1:9092")))
    client.bootstrap = pytest.fail  # shows that it is called
    with pytest.raises(pytest.fail.Exception):
        await client._metadata_update(client.cluster, [])


async def test_start_rejected_by_the_broker_stops_the_client_and_raises() -> None:
    steps: list[str] = []

    async def start() -> None:
        steps.append("start")
        raise KafkaConnectionError("refused")

    async def stop() -> None:
        steps.append("stop")

    with pytest.raises(Retry, match="bus_unreachable"):
        await start_client(Client(stop, start), BusAccess("broker:9092"))
    assert steps == ["start", "stop"]


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (MessageSizeTooLargeError(), Reason.OVERSIZE),
        (RecordTooLargeError(), Reason.OVERSIZE),
        (ProducerFenced(), Reason.LEASE_LOST),
        (CommitFailedError(), Reason.BUS_UNREACHABLE),
        (IllegalStateError(), Reason.BUS_UNREACHABLE),
        (KafkaTimeoutError(), Reason.BUS_UNREACHABLE),
        (TimeoutError(), Reason.BUS_UNREACHABLE),
        (ConnectionResetError(), Reason.BUS_UNREACHABLE),
    ],
    ids=lambda value: type(value).__name__,
)
def test_client_errors_map_to_reason_codes(error: Exception, reason: Reason) -> None:
    with pytest.raises(ZarathustraError) as caught, kafka_errors("send"):
        raise error
    assert caught.value.reason is reason


@pytest.mark.parametrize("cause", [KafkaConnectionError("closed"), InvalidProducerIdMapping("idle for a week")])
def test_lost_transaction_is_a_temporary_error(cause: KafkaError) -> None:
    """aiokafka wraps this error twice, so the real cause is two levels deep."""
    hidden = KafkaError("Unexpected error during batch delivery")
    hidden.__cause__ = KafkaError("find coordinator")
    hidden.__cause__.__cause__ = cause
    with pytest.raises(Retry, match="bus_unreachable"), kafka_errors("send"):
        raise hidden


@pytest.mark.parametrize("error", [KafkaError("a bug"), TopicAuthorizationFailedError("not ours")])
def test_permanent_error_is_raised_unchanged(error: KafkaError) -> None:
    with pytest.raises(type(error)), kafka_errors("send"):
        raise error


async def test_coordinator_lookup_is_retried_if_the_only_broker_is_fenced() -> None:
    client = AIOKafkaClient(**build_options(BusAccess("127.0.0.1:9092")))  # knows no broker, as after fencing
    with pytest.raises(Retry, match="bus_unreachable"), kafka_errors("join"):
        await client.coordinator_lookup(0, "group")
