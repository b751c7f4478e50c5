"""Tests of our workaround for faust-streaming #596, in which table recovery skips records.

After recovering a table, Faust resumes the source partitions before it seeks them. If its reader is in the middle of a
batch, it continues after the seek and advances its read offset past records that are then cleared from the queue. Those
records are fetched again, but dropped because they are below the read offset.

The tests force this race deterministically. The seek waits until the queue is full and the reader is blocked, or until
the workaround has paused the flow.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from faust.tables.recovery import Recovery
from faust.transport.consumer import RecordMap
from faust.transport.drivers.aiokafka import Consumer
from faust.types import TP

from services.aggregator.changelog import changelog_topic
from services.aggregator.fold_loop import FoldPorts
from services.aggregator.stream import BUFFERED_RECORDS, FaustFold
from tests.kit.aggregation.signed import sign_attestation
from tests.kit.aggregation.sites import RunFold, Site, build_faust_fold, open_site, running, wipe
from tests.kit.aggregation.votes import build_proposal, vote_on
from tests.kit.waiting import until
from zarathustra.bus.kafka.member import KafkaProducer
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.aggregation.changes import Change
from zarathustra.core.messages import Message
from zarathustra.core.types import TaskId
from zarathustra.operator.chain_state.head import BlockClock

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

TASKS = 12  # some on each partition
RECORDS = 4 * BUFFERED_RECORDS
LAST = b"last"


@dataclass
class Witness:
    """An intake that logs the records it sees and gives each task a state, so that there is a table to recover."""

    site: Site
    seen: list[bytes] = field(default_factory=list)
    may_go_on: asyncio.Event = field(default_factory=asyncio.Event)

    async def intake(self, delivery: Delivery) -> Sequence[Change]:
        await self.may_go_on.wait()
        self.seen.append(delivery.record.value)
        return [await self.site.read_task(TaskId(delivery.record.key))]


class UnguardedConsumer(Consumer):
    """Faust's own consumer, except that a running fetch keeps its set of partitions.

    Faust empties that set at the end of a recovery. A running fetch can then read every partition, and Faust discards
    the result. No records would be left to fill the queue, and `hold_seek` would wait forever.
    """

    async def _getmany(self, active_partitions: set[TP] | None, timeout: float) -> RecordMap:
        return await super()._getmany(set(active_partitions or ()), timeout)


@pytest.fixture
async def site(kafka_bootstrap: str, tmp_path: Path) -> Site:
    return await open_site(kafka_bootstrap, tmp_path / "aggregator")


async def send(site: Site, values: Sequence[bytes], keys: Sequence[TaskId]) -> None:
    records = [Record(site.attestations, keys[i % len(keys)], value) for i, value in enumerate(values)]
    async with KafkaProducer(site.access, client_id="test") as producer:
        await producer.send(records)


def hold_seek(fold: FaustFold, witness: Witness) -> None:
    """Delay the consumer's seek until the race has either happened or become impossible."""
    consumer = fold.app.consumer
    seek = consumer.perform_seek

    async def perform_seek() -> None:
        await until(lambda: not consumer.flow_active or is_full(fold))
        await seek()
        witness.may_go_on.set()

    consumer.perform_seek = perform_seek  # type: ignore[method-assign]  # of this object only


def is_full(fold: FaustFold) -> bool:
    """Return whether the agent's queue is full, so that the reader waits in the middle of a batch."""
    actors = [actor for agent in fold.app.agents.values() for actor in agent._actors]
    return bool(actors) and all(actor.stream.channel.queue.full() for actor in actors)


async def recover(site: Site, *, is_guarded: bool) -> set[bytes]:
    """Return which of RECORDS records the reducer sees after it loses its disk."""
    keys = [site.open_task(number).task_id for number in range(TASKS)]
    before, after = Witness(site), Witness(site)

    async def run(
        site: Site, ports: FoldPorts, clock: BlockClock, stop: asyncio.Event, *, witness: Witness, holds: bool
    ) -> None:
        fold = build_faust_fold(site, replace(ports, intake=witness.intake))
        if not is_guarded:
            tables = fold.app.tables
            tables._recovery = Recovery(fold.app, tables, beacon=tables.beacon, loop=tables.loop)
            fold.app.transport.Consumer = UnguardedConsumer
        if holds:
            hold_seek(fold, witness)
        else:
            witness.may_go_on.set()
        await fold.run(clock, stop)

    async with running(site, lambda *args: run(*args, witness=before, holds=False)):
        await send(site, [b"first-%d" % number for number in range(TASKS)], keys)
        await until(lambda: len(set(before.seen)) == TASKS)
    wipe(site)
    await send(site, [b"%d" % number for number in range(RECORDS)], keys)
    async with running(site, lambda *args: run(*args, witness=after, holds=True)):
        await until(lambda: len(after.seen) > 0)
        await send(site, [LAST] * TASKS, keys)
        await until(lambda: after.seen.count(LAST) >= TASKS)
    return set(after.seen)


async def test_recovery_keeps_records_that_arrive_between_resume_and_seek(site: Site) -> None:
    assert await recover(site, is_guarded=True) >= {b"%d" % number for number in range(RECORDS)}


async def test_faust_still_skips_records_without_our_workaround(site: Site) -> None:
    """If this test fails, Faust has fixed the bug and our workaround can be removed."""
    missing = {b"%d" % number for number in range(RECORDS)} - await recover(site, is_guarded=False)
    assert missing


async def test_recovery_completes_when_the_changelog_ends_with_a_transaction_marker(site: Site) -> None:
    """A changelog can end without a record once a tombstone is removed. Here it ends with a transaction marker."""
    folds: list[FaustFold] = []

    async def run(site: Site, ports: FoldPorts, clock: BlockClock, stop: asyncio.Event) -> None:
        folds.append(build_faust_fold(site, ports))
        await folds[0].run(clock, stop)

    async with KafkaProducer(site.access, client_id="test", fence=site.group) as producer:
        await producer.send([Record(changelog_topic(site.signer.operator_id), b"task", b"")])
    async with running(site, run):
        await until(lambda: any(fold.is_recovered for fold in folds))


async def live_until_failure(site: Site, run: RunFold, message: Message) -> None:
    async with running(site, run):
        await site.send(message)
        await asyncio.get_running_loop().create_future()


async def test_record_that_crashes_the_fold_is_redelivered_after_restart(site: Site) -> None:
    """Faust acknowledges a record even if its agent fails on it. Our reducer must not."""
    proposal = build_proposal(site.open_task("a"))
    witness = Witness(site)

    async def break_down(delivery: Delivery) -> Sequence[Change]:
        raise ZeroDivisionError

    async def run(site: Site, ports: FoldPorts, clock: BlockClock, stop: asyncio.Event) -> None:
        await build_faust_fold(site, replace(ports, intake=break_down)).run(clock, stop)

    witness.may_go_on.set()

    async def run_again(site: Site, ports: FoldPorts, clock: BlockClock, stop: asyncio.Event) -> None:
        await build_faust_fold(site, replace(ports, intake=witness.intake)).run(clock, stop)

    vote = sign_attestation(vote_on(proposal), 0)
    with pytest.raises(ExceptionGroup) as caught:
        await live_until_failure(site, run, vote)
    assert caught.group_contains(ZeroDivisionError)

    async with running(site, run_again):
        await until(lambda: len(witness.seen) == 1)
