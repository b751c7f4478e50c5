"""Tests that the validator still votes on an honest proposal while other operators flood the bus."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random

import pytest

from services.validator.admission import MAX_PLACES, MAX_REPEATS
from tests.kit.bus.records import deliver
from tests.kit.chain.fake import open_task
from tests.kit.clock import FakeClock
from tests.kit.signing.operators import OperatorKeys
from tests.kit.validator import KEYS, STRANGER, Scene, Site, find_votes, open_scene, seal
from tests.kit.waiting import until
from zarathustra.bus.memory import MemoryBroker
from zarathustra.bus.records import Partition, Record
from zarathustra.core.digests import report_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.task import attempt_end
from zarathustra.core.types import Attempt, Cid, Evaluation, Micro, TaskId, Topic
from zarathustra.runtime.consumer_loop.bounds import ConsumerLoopSettings
from zarathustra.runtime.consumer_loop.handling import Clock
from zarathustra.runtime.consumer_loop.loop import ConsumerLoop
from zarathustra.runtime.consumer_loop.routes import Route, list_topics, no_lane
from zarathustra.runtime.rate_limits.dead_letters import MAX_PER_SENDER
from zarathustra.runtime.rate_limits.per_block import MAX_IN_BLOCK
from zarathustra.store.memory import MemoryStore

GROUP = "validator.aa"
RETRY, DEAD = f"{GROUP}.retry.v1", f"{GROUP}.dlq.v1"
FLOOD = 200  # records in one block
SETTINGS = ConsumerLoopSettings(group=GROUP, fetch_timeout_s=0.005, drain_grace_s=0.2)


@dataclass
class Line:
    """A validator with its consumer loop on an in-memory broker."""

    scene: Scene
    site: Site
    broker: MemoryBroker
    clock: FakeClock

    @property
    def votes(self) -> list[AttestationSigned]:
        return find_votes(self.broker)

    def count(self, topic: str) -> int:
        return len(self.broker.get_deliveries(topic))

    async def handle_all(self) -> None:
        """Wait until every record sent so far has been handled or requeued."""
        source, end = Partition(Topic.EVALUATIONS, 0), self.count(Topic.EVALUATIONS)
        await until(lambda: self.broker.get_committed(GROUP).get(source) == end)


@asynccontextmanager
async def open_line(directory: Path, settings: ConsumerLoopSettings = SETTINGS) -> AsyncIterator[Line]:
    broker = MemoryBroker()
    for name in (Topic.EVALUATIONS, Topic.ATTESTATIONS, RETRY, DEAD):
        broker.create_topic(name, partitions=1)
    async with open_scene(directory) as scene:
        line = Line(scene, scene.open_site(), broker, FakeClock())
        route = Route(line.site.validator.on_evaluation, no_lane, has_foreign_writers=True)
        stop = asyncio.Event()
        async with broker.consumer(group=GROUP, topics=list_topics([Topic.EVALUATIONS], GROUP)) as consumer:
            loop = ConsumerLoop(
                consumer,
                broker.producer(),
                {Topic.EVALUATIONS: route},
                settings,
                clock=Clock(line.clock.now_ms, line.clock.sleep),
                random=Random(1),
            )
            running = asyncio.create_task(loop.run(stop))
            yield line
            stop.set()
            await running


@pytest.fixture
async def line(tmp_path: Path) -> AsyncIterator[Line]:
    async with open_line(tmp_path) as opened:
        yield opened


Forge = Callable[[Evaluation, Cid, int], Record]


def another_operator(evaluation: Evaluation) -> OperatorKeys:
    return next(keys for keys in KEYS if keys.operator_id != evaluation.performer)


def forge_early(evaluation: Evaluation, report: Cid, number: int) -> Record:
    """Return a proposal for the next attempt from an operator that is not its performer."""
    villain = another_operator(evaluation)
    changes = {"attempt": Attempt(1), "performer": villain.operator_id, "gain_lower_bound": Micro(number)}
    return seal(replace(evaluation, **changes), report)


def forge_unknown_task(evaluation: Evaluation, report: Cid, number: int) -> Record:
    villain = another_operator(evaluation)
    task_id = TaskId(number.to_bytes(32, "big"))
    return seal(replace(evaluation, task_id=task_id, performer=villain.operator_id), report)


def forge_variants_of_an_unknown_task(evaluation: Evaluation, report: Cid, number: int) -> Record:
    return forge_unknown_task(replace(evaluation, gain_lower_bound=Micro(number)), report, 0)


def forge_as_stranger(evaluation: Evaluation, report: Cid, number: int) -> Record:
    return seal(replace(evaluation, performer=STRANGER.operator_id, gain_lower_bound=Micro(number)), report)


def forge_own_attempt(evaluation: Evaluation, report: Cid, number: int) -> Record:
    """Return a different evaluation, signed by the attempt's real performer."""
    return seal(replace(evaluation, gain_lower_bound=Micro(number)), report)


@pytest.mark.parametrize(
    "forge", [forge_early, forge_unknown_task, forge_variants_of_an_unknown_task, forge_as_stranger]
)
async def test_honest_proposal_gets_a_vote_at_once_during_a_flood_of_forged_records(line: Line, forge: Forge) -> None:
    task = await line.scene.open_task()
    honest, report = await line.scene.evaluate(task)
    records = [forge(honest, report, number) for number in range(FLOOD)]
    for block in range(3):
        for record in records:
            line.broker.append(record)
        if block == 1:
            line.broker.append(seal(honest, report))
        await line.handle_all()
        if block == 1:
            assert [vote.approved for vote in line.votes] == [True]
        await line.scene.driver.mine()
    assert line.scene.chain.head <= attempt_end(task, Attempt(0))
    # The flood's effects are bounded: dead letters per sender and minute, and requeued records per sender and block.
    assert line.count(DEAD) <= 2 * MAX_PER_SENDER
    assert line.count(RETRY) < FLOOD


async def test_performer_that_withholds_many_reports_does_not_delay_other_proposals(tmp_path: Path) -> None:
    async with open_line(tmp_path, replace(SETTINGS, max_in_flight=MAX_PLACES + 1)) as line:
        scene, chain = line.scene, line.scene.chain
        others = [await open_task(chain, scene.files, number=number) for number in range(2, 4 * MAX_PLACES)]
        honest, report = await scene.evaluate(await scene.open_task())
        villain, absent = another_operator(honest).operator_id, await MemoryStore().add(b"withheld")
        own = [task for task in others if chain.get_performer(task).operator_id == villain]
        assert len(own) > MAX_PLACES
        for task in own:
            proposal = replace(honest, task_id=task.task_id, performer=villain, input_hash=chain.get_input_hash(task))
            line.broker.append(seal(replace(proposal, report_hash=report_hash(absent)), absent))
        line.broker.append(seal(honest, report))
        await until(lambda: len(line.votes) == 1)


async def test_hundreds_of_proposals_from_one_performer_cause_one_evaluation(line: Line) -> None:
    task = await line.scene.open_task()
    honest, report = await line.scene.evaluate(task)
    line.broker.append(seal(honest, report))
    for number in range(1, FLOOD):
        line.broker.append(forge_own_attempt(honest, report, number))
    await line.handle_all()
    assert [vote.approved for vote in line.votes] == [True]
    assert len(line.site.evaluator.requests) == 1


async def test_replayed_proposal_is_evaluated_once_and_gets_few_responses(line: Line) -> None:
    task = await line.scene.open_task()
    record = await line.scene.propose(task)
    for _ in range(FLOOD):
        line.broker.append(record)
    await line.handle_all()
    assert 1 <= len(line.votes) <= 1 + MAX_REPEATS
    assert len(set(line.votes)) == 1
    assert len(line.site.evaluator.requests) == 1
    assert line.count(DEAD) == 0


@pytest.mark.parametrize(("forge", "reads"), [(forge_as_stranger, 0), (forge_early, 1)], ids=["stranger", "operator"])
async def test_task_is_read_once_per_block_and_never_for_unknown_senders(line: Line, forge: Forge, reads: int) -> None:
    honest, report = await line.scene.evaluate(await line.scene.open_task())
    before = line.scene.chain.task_reads
    for number in range(FLOOD):
        line.broker.append(forge(honest, report, number))
    await line.handle_all()
    assert line.scene.chain.task_reads == before + reads


async def test_rpc_lookups_for_made_up_tasks_are_limited_per_block(line: Line) -> None:
    task = await line.scene.open_task()
    honest, report = await line.scene.evaluate(task)
    for _ in range(2):
        reads = line.scene.chain.task_reads
        for number in range(FLOOD):  # sequential, since concurrent records would each cause a read
            with pytest.raises((Invalid, Retry)):
                await line.site.validator.on_evaluation(deliver(forge_unknown_task(honest, report, number)))
        assert line.scene.chain.task_reads - reads == MAX_IN_BLOCK
        await line.scene.driver.mine()
    # Other operators are unaffected.
    assert len(await line.site.validator.on_evaluation(deliver(seal(honest, report)))) == 1


async def test_proposal_is_requeued_and_voted_on_later_when_our_node_lags(line: Line) -> None:
    task = await line.scene.open_task()
    next_attempt = await line.scene.propose(task, attempt=1)
    line.broker.append(next_attempt)
    await line.handle_all()
    assert line.votes == []
    await line.scene.driver.mine_to(attempt_end(task, Attempt(0)) + 1)

    def is_voted_on() -> bool:
        line.clock.advance(1_000)
        return [vote.attempt for vote in line.votes] == [1]

    await until(is_voted_on)
