"""Tests that the reducer skips no record after it leaves its group or the broker loses its latest records.

The quick tests make the client rejoin its group, and the slow one replaces a real broker.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from aiokafka import AIOKafkaConsumer, TopicPartition
from aiokafka.consumer.fetcher import OffsetResetStrategy
from aiokafka.protocol.admin import DescribeGroupsRequest
from faust.types import TP

from devnet.parts.kafka import KafkaBroker
from services.aggregator.fold_loop import FoldPorts
from services.aggregator.stream import FaustFold
from tests.kit.aggregation.sites import PARTITIONS, Site, build_faust_fold, open_site, running
from tests.kit.metrics import count
from tests.kit.waiting import DEADLINE_S, until
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import _open_admin_client
from zarathustra.bus.kafka.member import KafkaProducer
from zarathustra.bus.partitions import choose_partition
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.aggregation.changes import Change
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

VOTES = [b"first", b"second", b"third"]
LAST = b"last"


class Scene:
    """A reducer that consumes one task's votes from a partition with no committed offset. Its RPC node can fail."""

    fold: FaustFold

    def __init__(self, site: Site) -> None:
        self.site, self.metrics = site, Metrics("aggregator")
        self.task_id = site.open_task("a").task_id
        self.partition = choose_partition(self.task_id, PARTITIONS)
        self.is_node_down = self.has_waited = False
        self.folded: set[bytes] = set()

    @asynccontextmanager
    async def folding(self) -> AsyncIterator[None]:
        async def run(site: Site, ports: FoldPorts, clock: BlockClock, stop: asyncio.Event) -> None:
            self.fold = build_faust_fold(site, replace(ports, intake=self.intake), self.metrics)
            await self.fold.run(clock, stop)

        async with running(self.site, run):
            await until(lambda: hasattr(self, "fold") and self.fold.is_recovered)
            yield

    async def intake(self, delivery: Delivery) -> Sequence[Change]:
        if self.is_node_down:
            self.has_waited = True
            raise Retry(Reason.RPC_UNREACHABLE, "read task")
        self.folded.add(delivery.record.value)
        return [await self.site.read_task(self.task_id)]

    async def send(self, *values: bytes) -> None:
        async with KafkaProducer(self.site.access, client_id="test") as producer:
            await producer.send([Record(self.site.attestations, self.task_id, value) for value in values])

    async def has_lag(self, lag: int) -> bool:
        await self.fold.check_progress()
        return (
            count(self.metrics, "fold_lag_records", topic=self.site.attestations, partition=str(self.partition)) == lag
        )


async def rebalance_during_a_fetch(scene: Scene, cause: Callable[[], Awaitable[None]]) -> None:
    """Trigger a rebalance while a fetch is pending, and wait for the recovery.

    A fetch normally waits for one second, so in about one rebalance out of four it is still pending when the client
    reads the reassigned partitions. This function forces that case: the fetch waits longer, and the recovery waits for
    it.
    """
    app: Any = scene.fold.app
    fetch, is_waiting, has_returned = app.consumer._thread.getmany, asyncio.Event(), asyncio.Event()

    async def fetch_slowly(partitions: object, _timeout: float) -> object:
        is_waiting.set()
        records = await fetch(partitions, DEADLINE_S)
        if app.rebalancing:
            app.consumer._thread.getmany = fetch
            has_returned.set()
        return records

    async def hold_recovery(*_: object, **__: object) -> None:
        await has_returned.wait()

    app.consumer._thread.getmany = fetch_slowly
    app.on_rebalance_complete.connect(hold_recovery)
    await is_waiting.wait()
    await cause()
    await until(lambda: has_returned.is_set() and scene.fold.is_recovered)


async def check_no_vote_is_skipped(scene: Scene, cause: Callable[[], Awaitable[None]]) -> None:
    async with scene.folding():
        scene.is_node_down = True
        await scene.send(*VOTES)
        await until(lambda: scene.has_waited)
        await rebalance_during_a_fetch(scene, cause)
        await until(lambda: scene.has_lag(len(VOTES)))
        scene.is_node_down = False
        await scene.send(LAST)
        await until(lambda: LAST in scene.folded)
        assert scene.folded == {*VOTES, LAST}
        await until(lambda: scene.has_lag(0))


async def test_rebalance_of_an_unused_partition_skips_no_vote(kafka_bootstrap: str, tmp_path: Path) -> None:
    scene = Scene(await open_site(kafka_bootstrap, tmp_path))

    async def rejoin() -> None:
        thread = scene.fold.app.consumer._thread
        await thread.call_thread(thread._consumer._coordinator.request_rejoin)

    await check_no_vote_is_skipped(scene, rejoin)


@pytest.mark.slow
async def test_replacing_the_broker_and_the_node_skips_no_vote(tmp_path: Path) -> None:
    broker = KafkaBroker(tmp_path / "kafka")

    async def replace_broker() -> None:
        """Simulate a new broker pod that runs before its Service routes to it, so that members' sessions expire."""
        await broker.stop()
        hidden = KafkaBroker(tmp_path / "kafka", controller_port=broker._controller_port)
        await hidden.start()
        try:
            async with _open_admin_client(BusAccess(hidden.bootstrap_servers)) as admin:
                await until(lambda: is_empty(admin, scene.site.group))
        finally:
            await hidden.stop()
        await broker.start()

    await broker.start()
    try:
        scene = Scene(await open_site(broker.bootstrap_servers, tmp_path / "aggregator"))
        await check_no_vote_is_skipped(scene, replace_broker)
    finally:
        await broker.stop()


async def test_fold_survives_the_livelock_check_during_an_offset_reset(kafka_bootstrap: str, tmp_path: Path) -> None:
    scene = Scene(await open_site(kafka_bootstrap, tmp_path))
    place = TopicPartition(scene.site.attestations, scene.partition)
    async with scene.folding():
        await scene.send(*VOTES)
        await until(lambda: scene.folded == {*VOTES})
        consumer = scene.fold.app.consumer

        async def check_during_a_seek() -> None:
            consumer._thread._consumer._fetcher.request_offset_reset([place], OffsetResetStrategy.EARLIEST)
            consumer.verify_event_path(time.monotonic(), TP(*place))

        await consumer._thread.call_thread(check_during_a_seek)
        await scene.send(LAST)
        await until(lambda: LAST in scene.folded)


async def is_empty(admin: Any, group: str) -> bool:
    answer = await admin._send_request(DescribeGroupsRequest([group]))
    return answer.groups[0][2] == "Empty"


async def test_fold_rereads_a_log_that_ends_before_the_committed_offset(kafka_bootstrap: str, tmp_path: Path) -> None:
    scene = Scene(await open_site(kafka_bootstrap, tmp_path))
    place = TopicPartition(scene.site.attestations, scene.partition)
    async with AIOKafkaConsumer(bootstrap_servers=kafka_bootstrap, group_id=scene.site.group) as consumer:
        consumer.assign([place])
        await consumer.commit({place: 100})
    await scene.send(*VOTES)
    async with scene.folding():
        await until(lambda: scene.folded == {*VOTES})
    async with AIOKafkaConsumer(bootstrap_servers=kafka_bootstrap, group_id=scene.site.group) as consumer:
        assert await consumer.committed(place) == len(VOTES)
