"""Tests for the portal's bus follower: which records it stores, in which order, and which it skips."""

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from services.indexer.handlers import build_event_record
from services.portal.projection.database import Database, open_database
from services.portal.projection.follow import PATIENCE_MS, TOPICS, Follower, read_offsets
from services.portal.projection.reads.story import read_story
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.metrics import count
from tests.kit.portal.databases import read_answers
from tests.kit.portal.market import Facts, MarketChain, enter, find_task, publish, register
from zarathustra.bus.memory import MemoryBroker, MemoryConsumer
from zarathustra.bus.records import Header, Partition, Record
from zarathustra.core.messages import Abstained
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ZERO32, Attempt, Topic
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.records import build_record
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.signer import EcdsaSigner

OPERATOR, STRANGER = (EcdsaSigner(EcdsaSecretKey.generate(), DOMAIN) for _ in range(2))
BEGINNING: list[Facts] = [register(OPERATOR.operator_id), *publish()]
SUBMISSION = enter(1, 1, Outcome.IMPROVED, 700_000)


@dataclass
class Scene:
    """A bus, a database and a follower that connects them. `now_ms` is also the timestamp of new records."""

    database: Database
    now_ms: int = 0

    def __post_init__(self) -> None:
        self.broker = MemoryBroker(now_ms=lambda: self.now_ms)
        for topic in TOPICS:
            self.broker.create_topic(topic)
        self.chain = MarketChain()
        self.runtime = Runtime("portal", now_ms=lambda: self.now_ms)

    def mine(self, *blocks: Facts) -> None:
        """Mine blocks, and publish their events."""
        self.chain.mine(*blocks)
        for record in self.chain.records:
            self.broker.append(build_event_record(record))
        self.chain.records.clear()

    def abstain(self, signer: EcdsaSigner) -> None:
        """Publish an abstention on submission 1's task."""
        message = Abstained(find_task(1, 1), Attempt(0), ZERO32, signer.operator_id, "unavailable")
        self.broker.append(build_record(Topic.ATTESTATIONS, message, signer=signer, time_ms=self.now_ms))

    def open_consumer(self, starts: Mapping[Partition, int] | None = None) -> MemoryConsumer:
        return self.broker.consumer(group=None, topics=TOPICS, starts=starts)

    def follow(self, consumer: MemoryConsumer) -> Follower:
        self.runtime = Runtime("portal", now_ms=lambda: self.now_ms)
        return Follower(consumer, self.database, DEPLOYMENT, self.runtime, announce=lambda: None)

    async def count_votes(self) -> int:
        async with self.database.read() as connection:
            return len((await read_story(connection, 1, 1, DEPLOYMENT.get_release)).votes)


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    async with open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database:
        yield Scene(database)


async def test_vote_that_arrives_before_its_task_waits_for_it(scene: Scene) -> None:
    async with scene.open_consumer() as consumer:
        follower = scene.follow(consumer)
        scene.mine(*BEGINNING)
        scene.abstain(OPERATOR)
        await follower.catch_up()
        assert follower.count_behind() == 1
        scene.mine(*SUBMISSION)
        await follower.catch_up()
        assert (await scene.count_votes(), follower.count_behind()) == (1, 0)


async def test_vote_from_an_unknown_operator_is_ignored(scene: Scene) -> None:
    async with scene.open_consumer() as consumer:
        follower = scene.follow(consumer)
        scene.mine(*BEGINNING, *SUBMISSION)
        scene.abstain(STRANGER)
        scene.now_ms += PATIENCE_MS
        await follower.catch_up()
        assert (await scene.count_votes(), follower.count_behind()) == (0, 0)
        assert (
            count(scene.runtime.metrics, "refused_records_total", topic=Topic.ATTESTATIONS, reason="unknown_task") == 1
        )


async def test_future_dated_vote_does_not_block_other_records(scene: Scene) -> None:
    async with scene.open_consumer() as consumer:
        scene.now_ms = 10 * PATIENCE_MS
        scene.abstain(STRANGER)
        scene.now_ms = 0
        follower = scene.follow(consumer)
        await follower.catch_up()
        assert follower.count_behind() == 0


async def test_malformed_records_do_not_block_the_others(scene: Scene) -> None:
    for topic in TOPICS:
        scene.broker.append(Record(topic, b"key", b"\xff"))
    scene.chain.mine(register())
    timeless = build_event_record(scene.chain.records.pop())
    scene.broker.append(replace(timeless, headers={**timeless.headers, Header.TIME: b"x"}))
    async with scene.open_consumer() as consumer:
        scene.mine(*BEGINNING)
        await scene.follow(consumer).catch_up()
    assert all((await read_answers(scene.database)).values())


async def test_replay_after_uncommitted_offsets_is_idempotent(scene: Scene) -> None:
    scene.mine(*BEGINNING, *SUBMISSION)
    answers = []
    for _ in range(2):
        async with scene.open_consumer() as consumer:
            await scene.follow(consumer).catch_up()
        answers.append(await read_answers(scene.database))
    assert answers[0] == answers[1]


async def test_restarted_follower_reads_only_unprocessed_records(scene: Scene) -> None:
    scene.mine(*BEGINNING)
    scene.abstain(OPERATOR)  # waits for its task
    async with scene.open_consumer() as consumer:
        await scene.follow(consumer).catch_up()
    async with scene.open_consumer(await read_offsets(scene.database)) as consumer:
        assert [one.record.topic for one in await consumer.fetch(max_records=99, timeout_s=0.1)] == [Topic.ATTESTATIONS]
