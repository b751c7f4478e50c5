"""Tests for the aggregator on Faust without Kafka: when it stores and acknowledges, and which errors are fatal."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import faust
import pytest
from faust.exceptions import ConsistencyError
from faust.types import TP, Message

from services.aggregator.fold_loop import MAX_DELAY_S, FoldPorts, Performed
from services.aggregator.stream import SAVE_SECONDS, FaustFold, StreamSettings
from tests.kit.aggregation.signed import OPERATORS, signer_of
from tests.kit.aggregation.votes import FIRST_BLOCK, RULES
from tests.kit.chain.tasks import build_task
from tests.kit.simulated_time import now_ms, simulate
from tests.kit.waiting import let_others_run
from zarathustra.bus.kafka.access import BusAccess, Mechanism, Protocol
from zarathustra.bus.kafka.membership import CONTESTED_TIMES
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.aggregation.changes import Change, TaskRead
from zarathustra.core.aggregation.effects import Effect
from zarathustra.core.errors import Retry, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, TaskStatus
from zarathustra.core.types import BlockNumber, TaskId, Topic
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.aggregation import decode_state

TASK = build_task()
READ = TaskRead(TASK, OPERATORS, BlockNumber(FIRST_BLOCK))
ACCESS = BusAccess("kafka:9092")
PARTITIONS = 3
HOME = 1  # the partition of every key
BLOCK_S = 1.0


@dataclass
class Kafka:
    """Fake for Faust's consumer, producer and assignor, which also feeds the test's records to the agent."""

    changelog: str = ""
    is_known: bool = True  # whether partition metadata is available
    unfetched: int = 0  # unfetched records per partition
    diary: list[str] = field(default_factory=list)
    stored: dict[bytes, bytes | None] = field(default_factory=dict)  # the changelog's latest value per key
    records: asyncio.Queue[Message] = field(default_factory=asyncio.Queue)
    owned: set[int] = field(default_factory=lambda: {HOME})
    answers: asyncio.Event = field(default_factory=asyncio.Event)

    def changelog_task(self, key: bytes) -> Task:
        """Return the task in the state that is stored under `key`."""
        value = self.stored[key]
        assert value is not None
        return decode_state(value).task

    def assignment(self) -> set[TP]:
        return {TP(Topic.ATTESTATIONS, HOME), *self.assigned_actives()}

    async def highwaters(self, *partitions: TP) -> dict[TP, int]:
        return dict.fromkeys(partitions, self.unfetched)

    async def position(self, _partition: TP) -> int:
        return 0

    def key_partition(self, _topic: str, _key: bytes) -> int | None:
        return HOME if self.is_known else None

    def topic_partitions(self, _topic: str) -> int:
        return PARTITIONS

    def assigned_actives(self) -> set[TP]:
        return {TP(self.changelog, partition) for partition in self.owned}

    def assigned_standbys(self) -> set[TP]:
        return set()

    def send_soon(self, sent: Any) -> None:
        self.diary.append("stored")
        self.stored[sent.message.key] = sent.message.value

    async def flush(self) -> None:
        await self.answers.wait()
        self.diary.append("flushed")

    def noack(self) -> Kafka:
        return self

    async def events(self) -> AsyncIterator[Any]:
        while True:
            yield SimpleNamespace(message=await self.records.get())

    async def ack(self, event: Any) -> None:
        self.diary.append(f"acknowledged {event.message.offset}")


class OfflineApp(faust.App):
    """A real Faust app with fake connections, which starts only the agent."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.kafka = Kafka()
        self.kafka.answers.set()
        self.consumer = self.producer = self.assignor = self.kafka  # type: ignore[assignment]
        self.ended = asyncio.Event()

    async def start(self) -> None:
        self._started.set()
        self.tables.recovery.completed.set()
        (table,) = self.tables.data.values()
        self.kafka.changelog = table.changelog_topic_name
        await table.data.on_rebalance(set(), set(), self.kafka.assigned_actives())
        (agent,) = self.agents.values()
        self._working = asyncio.create_task(agent.fun(self.kafka))

    async def stop(self) -> None:
        self._working.cancel()
        (table,) = self.tables.data.values()
        await table.data.stop()  # drops its databases without closing them
        self.kafka.diary.append("stopped")

    async def wait_until_stopped(self) -> None:
        await self.ended.wait()


class Scene:
    """The aggregator's Faust stream with fake dependencies, to be run in the background."""

    def __init__(self, folder: Path, access: BusAccess = ACCESS) -> None:
        self.read = READ
        self.failure: Exception | None = None
        self.seen: list[Delivery] = []
        self.reads = 0
        self.letters: list[Record] = []
        ports = FoldPorts(self.intake, self.read_task, self.perform, self.send, "group.dlq.v1", now_ms)
        settings = StreamSettings(access, signer_of(0).operator_id, folder, PARTITIONS)
        self.fold = FaustFold(settings, ports, RULES, Metrics("aggregator"), app_class=OfflineApp)
        self.app = self.fold.app
        self.kafka = self.app.kafka

    async def intake(self, delivery: Delivery) -> Sequence[Change]:
        self.seen.append(delivery)
        if self.failure is not None:
            raise self.failure
        return [self.read]

    async def read_task(self, _task_id: TaskId) -> TaskRead:
        self.reads += 1
        return self.read

    async def perform(self, _effect: Effect) -> Performed:
        return Performed()

    async def send(self, records: Sequence[Record]) -> None:
        self.letters += records

    async def fetch_head(self) -> BlockNumber:
        return self.read.block

    def mine(self, blocks: int = 1) -> None:
        self.read = replace(self.read, block=BlockNumber(self.read.block + blocks))

    def deliver(self, offset: int = 7, **changes: Any) -> None:
        """Deliver a record for the task through Faust."""
        message = {"topic": Topic.ATTESTATIONS, "partition": HOME, "offset": offset, "key": TASK.task_id}
        message |= {"value": b"vote", "headers": [("id", b"1")], "timestamp": 12.5, "timestamp_type": 0}
        self.kafka.records.put_nowait(Message(**message | {"checksum": None} | changes))


def play(folder: Path, act: Callable[[Scene], Awaitable[None]]) -> Scene:
    """Run the stream in simulated time, call `act`, and stop it. Errors from the stream propagate."""

    async def run() -> Scene:
        scene, stop = Scene(folder), asyncio.Event()
        clock = BlockClock(scene.fetch_head, poll_seconds=BLOCK_S)
        running = [asyncio.create_task(work) for work in (clock.run(stop), scene.fold.run(clock, stop))]
        await let_others_run()
        await act(scene)
        stop.set()
        await asyncio.gather(*running)
        return scene

    return simulate(run())


# ---- storing and acknowledging


def test_record_is_acknowledged_only_after_its_state_is_stored(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver(7)
        scene.deliver(8)
        await asyncio.sleep(SAVE_SECONDS - 1)
        assert scene.kafka.diary == []
        await asyncio.sleep(2)
        assert scene.kafka.diary == ["stored", "acknowledged 7", "acknowledged 8"]
        await asyncio.sleep(2 * SAVE_SECONDS)

    scene = play(tmp_path, act)
    assert scene.kafka.diary[3:] == ["flushed", "stopped"]
    assert scene.kafka.changelog_task(TASK.task_id) == TASK


def test_record_is_not_acknowledged_without_a_changelog_topic(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def act(scene: Scene) -> None:
        sources = {TP(Topic.EVALUATIONS, HOME), TP(Topic.ATTESTATIONS, HOME)}
        monkeypatch.setattr(scene.kafka, "assigned_actives", lambda: sources)
        scene.deliver()
        await asyncio.sleep(SAVE_SECONDS + 1)

    assert play(tmp_path, act).kafka.diary == ["flushed", "stopped"]


def test_early_record_delays_acknowledgements_until_it_is_processed(tmp_path: Path) -> None:
    """With an earlier acknowledgement, a crash would lose the record."""

    async def act(scene: Scene) -> None:
        scene.deliver(6)
        await let_others_run()
        scene.failure = TooEarly(Reason.UNKNOWN_TASK, "read task")
        scene.deliver(7)
        await let_others_run()
        scene.failure = None
        scene.deliver(8)
        await asyncio.sleep(SAVE_SECONDS + 1)
        assert scene.kafka.diary == ["stored", "acknowledged 6"]
        scene.mine()
        await asyncio.sleep(SAVE_SECONDS)
        assert sorted(scene.kafka.diary[2:]) == ["acknowledged 7", "acknowledged 8"]

    play(tmp_path, act)


def test_early_record_is_dropped_when_its_partition_is_revoked(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.failure = TooEarly(Reason.UNKNOWN_TASK, "read task")
        scene.deliver()
        await let_others_run()
        await scene.app.on_partitions_revoked.send(set())
        scene.mine()
        await asyncio.sleep(BLOCK_S + 1)
        assert len(scene.seen) == 1

    play(tmp_path, act)


def test_restart_resumes_from_the_stored_state(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        await let_others_run()

    async def act_later(scene: Scene) -> None:
        scene.mine()
        await asyncio.sleep(BLOCK_S + 1)
        assert scene.reads == 1

    assert play(tmp_path, act).kafka.diary == ["stored", "acknowledged 7", "flushed", "stopped"]
    play(tmp_path, act_later)


def test_state_of_an_old_final_task_is_deleted(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        await asyncio.sleep(SAVE_SECONDS + 1)
        scene.read = replace(scene.read, task=replace(TASK, status=TaskStatus.SETTLED))
        for _ in range(2):
            scene.mine(RULES.forget_blocks)
            await asyncio.sleep(SAVE_SECONDS)
        assert scene.kafka.stored == {TASK.task_id: None}
        scene.reads = 0
        scene.mine()
        await asyncio.sleep(SAVE_SECONDS)
        assert scene.reads == 0

    play(tmp_path, act)


def test_unsaved_records_of_a_revoked_partition_go_to_the_next_owner(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        await let_others_run()
        await scene.app.on_partitions_revoked.send(set())

    assert play(tmp_path, act).kafka.diary == ["flushed", "stopped"]


def test_state_of_a_silently_reassigned_partition_is_not_written(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        scene.kafka.owned = {HOME + 1}
        await let_others_run()

    assert play(tmp_path, act).kafka.stored == {}


def test_nothing_is_read_or_stored_during_a_rebalance(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        await asyncio.sleep(SAVE_SECONDS + 1)
        scene.deliver(8)
        scene.kafka.diary.clear()
        scene.app.rebalancing = True
        assert not scene.fold.is_recovered
        scene.mine()
        await asyncio.sleep(2 * SAVE_SECONDS)
        assert (scene.reads, scene.kafka.diary) == (0, [])
        scene.app.rebalancing = False
        await asyncio.sleep(SAVE_SECONDS)
        assert scene.kafka.diary == ["acknowledged 8"]

    play(tmp_path, act)


def test_group_instance_id_is_dropped_if_another_replica_uses_it(tmp_path: Path) -> None:
    """Otherwise the two replicas would evict each other from the group on every heartbeat."""

    async def act(scene: Scene) -> None:
        coordinator = SimpleNamespace(_group_instance_id="same")
        scene.kafka._thread = SimpleNamespace(_consumer=SimpleNamespace(_coordinator=coordinator))
        for count in range(CONTESTED_TIMES):
            assert coordinator._group_instance_id == "same", count
            await scene.app.on_partitions_assigned.send({TP(Topic.ATTESTATIONS, HOME)})
        assert coordinator._group_instance_id is None

    play(tmp_path, act)


# ---- record delivery


def test_kafka_message_is_converted_to_a_delivery(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        scene.deliver(8, key=None, value=None, headers=[("id", None)])
        scene.deliver(9, headers=None)
        await let_others_run()

    whole, empty, bare = play(tmp_path, act).seen
    topic = str(Topic.ATTESTATIONS)
    assert whole == Delivery(Record(topic, TASK.task_id, b"vote", {"id": b"1"}), HOME, 7, 12_500)
    assert empty.record == Record(topic, b"", b"", {"id": b""})
    assert bare.record.headers == {}


def test_record_on_the_wrong_partition_for_its_task_is_dead_lettered(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver(partition=HOME + 1)
        await let_others_run()

    scene = play(tmp_path, act)
    assert (len(scene.letters), scene.seen) == (1, [])


def test_record_waits_until_the_partitions_are_known(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.kafka.is_known = False
        scene.deliver()
        await asyncio.sleep(1)
        assert (scene.letters, scene.seen) == ([], [])
        scene.kafka.is_known = True
        await asyncio.sleep(MAX_DELAY_S)
        assert len(scene.seen) == 1

    play(tmp_path, act)


# ---- health checks and fatal errors


def test_progress_check_fails_if_pending_records_are_not_being_attempted(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        assert await scene.fold.check_progress()
        scene.kafka.unfetched = 1
        assert not await scene.fold.check_progress()

        scene.kafka.unfetched, scene.failure = 0, TooEarly(Reason.UNKNOWN_TASK, "read task")
        scene.deliver(7)
        await let_others_run()
        assert [await scene.fold.check_progress() for _ in range(2)] == [True, True]  # it waits for the next block

        scene.failure = Retry(Reason.RPC_UNREACHABLE, "read task")
        scene.deliver(8)
        for _ in range(2):
            await asyncio.sleep(MAX_DELAY_S)
            assert await scene.fold.check_progress()
        scene.app.rebalancing = True
        assert not await scene.fold.check_progress()

    play(tmp_path, act)


def test_processing_bug_stops_the_stream_without_acknowledging_the_record(tmp_path: Path) -> None:
    scenes = []

    async def act(scene: Scene) -> None:
        scenes.append(scene)
        scene.failure = ZeroDivisionError()
        scene.deliver(7)
        scene.deliver(8)
        await let_others_run()

    with pytest.raises(ZeroDivisionError):
        play(tmp_path, act)
    assert len(scenes[0].seen) == 1
    assert scenes[0].kafka.diary == ["flushed", "stopped"]


@pytest.mark.parametrize(
    ("reason", "is_kept"),
    [(ZeroDivisionError(), True), (ConsistencyError(), False), (Exception("Corruption: no CURRENT"), False)],
    ids=["bug", "ahead of its changelog", "damaged"],
)
def test_faust_crash_is_raised_and_a_corrupt_table_is_deleted(tmp_path: Path, reason: Exception, is_kept: bool) -> None:
    async def act(scene: Scene) -> None:
        scene.app.crash_reason = reason
        scene.app.ended.set()
        await let_others_run()

    with pytest.raises(RuntimeError, match="faust stopped") as caught:
        play(tmp_path, act)
    assert caught.value.__cause__ is reason
    assert any(tmp_path.rglob("*.db")) == is_kept


def test_shutdown_with_unresponsive_kafka_is_timely_and_allows_a_restart(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        scene.deliver()
        scene.kafka.answers.clear()
        await let_others_run()

    async def act_later(scene: Scene) -> None:
        scene.deliver()

    assert play(tmp_path, act).kafka.diary == ["stored", "acknowledged 7"]
    play(tmp_path, act_later)


# ---- Faust configuration


def test_stream_is_not_recovered_until_faust_has_replayed_the_changelog(tmp_path: Path) -> None:
    async def act(scene: Scene) -> None:
        assert scene.fold.is_recovered
        scene.app.tables.recovery.completed.clear()
        assert not scene.fold.is_recovered

    play(tmp_path, act)
    scene = Scene(tmp_path)
    scene.app.tables.recovery.completed.set()
    assert not scene.fold.is_recovered


def test_faust_features_that_the_service_handles_itself_are_disabled(tmp_path: Path) -> None:
    settings = Scene(tmp_path).app.conf
    left = ("web_enabled", "autodiscover", "topic_allow_declare", "stream_wait_empty")
    assert [name for name in left if getattr(settings, name)] == []
    assert settings.topic_disable_leader
    assert settings.producer_acks == -1  # a state is stored once all replicas have it


LOGIN = {"protocol": Protocol.SASL_PLAINTEXT, "username": "us", "password": "secret"}


@pytest.mark.parametrize(
    ("access", "credentials"),
    [
        ({}, None),
        ({"protocol": Protocol.SSL}, faust.SSLCredentials),
        (LOGIN | {"mechanism": Mechanism.PLAIN}, faust.SASLCredentials),
        (
            {"protocol": Protocol.SASL_SSL, "mechanism": Mechanism.OAUTHBEARER, "token_file": Path("token")},
            faust.OAuthCredentials,
        ),
    ],
    ids=["plain", "tls", "password", "token"],
)
def test_every_kafka_credential_type_is_passed_to_faust(
    tmp_path: Path, access: dict[str, Any], credentials: type | None
) -> None:
    found = Scene(tmp_path, BusAccess("kafka:9092", **access)).app.conf.broker_credentials
    assert found is None if credentials is None else isinstance(found, credentials)
