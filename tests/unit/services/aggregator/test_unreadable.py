"""Tests that records of a task that cannot be read block no others, and count once it can be read."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial
from unittest.mock import AsyncMock

import pytest

from services.aggregator.early_records import EarlyRecordPolicy
from services.aggregator.fold_loop import MAX_EARLY, FoldLoop, FoldPorts, Performed
from services.aggregator.intake import Intake, Tasks
from services.aggregator.progress import Progress
from services.aggregator.unreadable import MAX_HELD_BACK_BYTES, MAX_PAUSE_BLOCKS
from tests.kit.aggregation.dict_fold import DictTable
from tests.kit.aggregation.signed import KEYS, deliver_message, open_chain
from tests.kit.aggregation.votes import RULES, build_attestation, build_proposal, vote_on
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import ChainDriver, running_clock
from tests.kit.chain.tasks import build_task
from tests.kit.clock import FakeClock
from tests.kit.waiting import within
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.errors import Retry
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import BlsSignature, ProjectId, Topic
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.telemetry.metrics import Metrics

OLD = build_task(name="old")
NEW = replace(build_task(name="new"), project_id=ProjectId(PROJECTS_OF_MARKET + 1))


def vote(task: Task, slot: int = 0) -> Delivery:
    """Build a vote whose BLS signature is never verified, because its task has no proposal."""
    message = build_attestation(vote_on(build_proposal(task)), KEYS[slot].operator_id, BlsSignature(bytes(96)))
    return deliver_message(Topic.ATTESTATIONS, message, slot=slot)


class Aggregator:
    """One run of the aggregator's intake and loop on one partition, which acknowledges records as the service does."""

    def __init__(self, driver: ChainDriver) -> None:
        self.driver, self.table, self.progress = driver, DictTable(), Progress()
        self.letters: list[Record] = []
        self.offset = 0
        seeds, now_ms = driver.build_seeds(confirmations=1), FakeClock().now_ms
        tasks = Tasks(ChainView(driver.chain, driver.clock, seeds), driver.clock)
        self.intake = Intake(tasks, seeds, DOMAIN, EarlyRecordPolicy(tasks.view, driver.clock, now_ms))
        ports = FoldPorts(self.intake.read, tasks.read, AsyncMock(return_value=Performed()), self.send, "dlq", now_ms)
        self.loop = FoldLoop(ports, self.table, RULES, Metrics("aggregator"))

    async def send(self, records: Sequence[Record]) -> None:
        self.letters += records

    async def receive(self, *deliveries: Delivery) -> None:
        for delivery in deliveries:
            self.offset += 1
            place = delivery.get_partition(), self.offset
            self.progress.note_delivered(*place)
            await within(self.loop.handle(delivery, partial(self.progress.mark_processed, *place, lambda: None)))

    async def mine(self, blocks: int = 1) -> None:
        for _ in range(blocks):
            await self.driver.mine()
            await self.loop.tick(self.driver.clock.head)

    def count_votes(self, task: Task) -> int:
        state = self.table.get(task.task_id)
        return sum(len(ballot.signatures) for ballot in state.ballots.values()) if state else 0

    def count_committed(self) -> int:
        return len(self.progress.take_acknowledgements())


@pytest.fixture
async def aggregator() -> AsyncIterator[Aggregator]:
    async with running_clock(open_chain(OLD, NEW)) as driver:
        yield Aggregator(driver)


async def test_votes_of_an_unknown_market_block_nothing_and_count_after_a_restart(aggregator: Aggregator) -> None:
    chain = aggregator.driver.chain
    tasks = [replace(build_task(name=number), project_id=NEW.project_id) for number in range(MAX_EARLY // 3 + 1)]
    topic = [vote(chain.put_task(task), slot) for task in tasks for slot in range(3)]
    await aggregator.receive(*topic, vote(OLD))
    await aggregator.mine(2)
    assert len(aggregator.loop.list_deferred()) == len(topic) > MAX_EARLY
    assert (aggregator.count_votes(OLD), aggregator.count_committed(), aggregator.letters) == (1, 0, [])

    chain.markets.add(1)
    restarted = Aggregator(aggregator.driver)
    await restarted.receive(*topic, vote(OLD))
    assert {restarted.count_votes(task) for task in tasks} == {3}
    assert restarted.count_committed() == len(topic) + 1


@pytest.mark.parametrize("is_settled", [True, False], ids=["settled", "past its deadline"])
async def test_held_votes_are_dead_lettered_when_their_task_ends(aggregator: Aggregator, is_settled: bool) -> None:
    await aggregator.receive(vote(NEW, 0), vote(NEW, 1), vote(OLD))
    await aggregator.mine(3 * MAX_PAUSE_BLOCKS)
    assert aggregator.count_committed() == 0
    if is_settled:
        aggregator.driver.chain.close_task(NEW.task_id)
    else:
        await aggregator.driver.mine_to(NEW.deadline)
    await aggregator.mine(MAX_PAUSE_BLOCKS)
    assert [letter.headers[Header.REASON] for letter in aggregator.letters if letter.topic == "dlq"] == [
        b"unknown_market"
    ] * 2
    assert (aggregator.count_committed(), aggregator.loop.list_deferred()) == (3, [])


async def test_votes_of_a_task_whose_logs_are_missing_count_once_the_node_has_them(aggregator: Aggregator) -> None:
    chain = aggregator.driver.chain
    other = chain.put_task(build_task(name="other"))
    chain.unreadable.add(OLD.task_id)
    await aggregator.receive(vote(OLD, 0), vote(OLD, 1), vote(other))
    assert (aggregator.count_votes(OLD), aggregator.count_votes(other), chain.task_reads) == (0, 1, 2)
    chain.unreadable.clear()
    await aggregator.mine()
    assert (aggregator.count_votes(OLD), aggregator.count_committed()) == (2, 3)


async def test_failure_of_the_whole_node_is_not_blamed_on_the_task(aggregator: Aggregator) -> None:
    chain = aggregator.driver.chain
    chain.unreadable.add(OLD.task_id)
    chain.fetch_stored_task = AsyncMock(side_effect=Retry(Reason.RPC_ERROR, "read storage"))
    with pytest.raises(Retry) as failure:
        await aggregator.intake.read(vote(OLD))
    assert type(failure.value) is Retry


async def test_held_vote_is_given_up_before_a_flood_behind_it_fills_the_memory(aggregator: Aggregator) -> None:
    held = vote(NEW)
    junk = replace(held, record=replace(held.record, value=bytes(MAX_HELD_BACK_BYTES // 64)))
    await aggregator.receive(held, *[junk] * 60)
    assert aggregator.count_committed() == 0
    await aggregator.receive(*[junk] * 4)
    assert aggregator.count_committed() == 65


async def test_held_votes_are_dropped_in_a_rebalance(aggregator: Aggregator) -> None:
    await aggregator.receive(vote(NEW))
    aggregator.loop.drop_deferred()
    aggregator.driver.chain.markets.add(1)
    await aggregator.mine()
    assert (aggregator.count_votes(NEW), aggregator.loop.list_deferred()) == (0, [])
