"""Measures how each service scales with ten times as much state: `python -m benchmarks.growth`.

Anyone can create tasks, projects, votes, events and dead letters, and most of them are kept. So each workload runs once
with N of them and once with 10 N, in separate processes. It may take ten times as long, except where only the new items
should matter: there the time must not grow.
"""

import asyncio
import gc
import json
import os
import resource
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from services.aggregator.fold_loop import FoldLoop, FoldPorts, Performed
from services.notifier.dispatch import NotificationDispatcher
from services.notifier.message_texts import NAMES
from services.notifier.outbox import Outbox, open_file
from services.notifier.rules import Channel, Rule, Rules
from services.notifier.subjects import Subjects
from services.performer.handlers import Performer, Ports
from services.performer.keeper import Keeper, KeeperPorts
from services.portal.projection.database import open_database
from services.portal.projection.fold import TakenEvent, fold_events
from tests.kit.aggregation.dict_fold import DictTable
from tests.kit.aggregation.signed import OPERATORS
from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.fake import ChainDriver, FakeChain, FakeSender, open_task, running_clock
from tests.kit.chain.tasks import name_task
from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.signing.holders import LEASE_TOPIC, open_broker, open_candidate
from tests.kit.signing.values import KEYS, make_signer, open_log
from tests.kit.waiting import let_others_run
from zarathustra.bus.dead_letters import build_dead_letter
from zarathustra.bus.records import Delivery, Record
from zarathustra.cli.operator.dead_letters import describe
from zarathustra.core import events
from zarathustra.core.aggregation.changes import TaskRead
from zarathustra.core.aggregation.rules import Rules as FoldRules
from zarathustra.core.errors import Invalid
from zarathustra.core.fees import FeeFloors
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Attempt, BlockNumber, ProjectId, SubmissionIndex, TaskId, Topic
from zarathustra.core.vote import Vote
from zarathustra.operator.chain_state.task_updates import TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.consumer_loop.lanes import Lanes
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.runtime.settings import Secret
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.store.memory import MemoryStore
from zarathustra.telemetry.log import configure_logging
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.votes import encode_choice, encode_key

SMALL: Final = 1_000
LOOKS: Final = 10  # blocks in which nothing happens to the tasks
NEW_FACTS: Final = 1_000
NEW_SUBMISSIONS: Final = 100
EVENTS_AT_ONCE: Final = 500  # in one transaction of the portal's database
ALICE: Final = Address(b"\xa1" * 20)


@dataclass
class Watch:
    """Stopwatch that records a workload's CPU time and memory."""

    milliseconds: float = 0
    mebibytes: float = 0

    @contextmanager
    def measure(self) -> Iterator[None]:
        gc.collect()
        gc.freeze()  # keeps the garbage collector from scanning the setup's objects
        begun = time.process_time()
        yield
        self.milliseconds = 1_000 * (time.process_time() - begun)


Measure = Callable[[int, Watch], Awaitable[None]]


async def take_over(count: int, watch: Watch, *, knows_them: bool) -> None:
    """Measure a signer that takes over the lease, and reads all of its operator's votes from the lease topic."""
    broker, backend = open_broker(), load_backend(FAST)
    with TemporaryDirectory() as folder:
        log = Path(folder) / "votes.sqlite"
        with open_log(log) as votes:
            signer = make_signer(votes, backend)
            for number in range(count):
                vote = Vote(name_task(number), Attempt(0), os.urandom(32), approved=True)
                key, choice = encode_key(vote.task_id, vote.attempt, bytes(32)), encode_choice(vote)
                broker.append(Record(LEASE_TOPIC, key, choice + signer.sign_envelope(LEASE_TOPIC, key + choice)))
                if knows_them:
                    votes.learn([(vote, bytes(32))])
        with watch.measure():
            async with open_candidate(broker, log) as (shared, lease):
                if lease.term is not None:
                    await shared.take_over(lease.term)


async def fold_tasks(count: int, watch: Watch) -> None:
    """Measure an aggregator that checks its tasks over several idle blocks."""
    async with open_chain(count) as (chain, driver):
        tasks = [await chain.fetch_task(task_id) for task_id in await chain.fetch_open_tasks()]
        by_id = {task.task_id: task for task in tasks}

        async def intake(delivery: Delivery) -> list[TaskRead]:
            return [await read_task(TaskId(delivery.record.key))]

        async def read_task(task_id: TaskId) -> TaskRead:
            return TaskRead(by_id[task_id], OPERATORS, driver.clock.head)

        async def perform(_effect: object) -> Performed:
            return Performed()

        async def send(_records: object) -> None: ...

        ports = FoldPorts(intake, read_task, perform, send, "", lambda: 0)
        loop = FoldLoop(ports, DictTable(), FoldRules(), Metrics("benchmark"))
        for task_id in by_id:
            await loop.handle(Delivery(Record(Topic.EVALUATIONS, task_id, b""), 0, 0, 0))
        with watch.measure():
            for _ in range(LOOKS):
                await driver.mine()
                await loop.tick(driver.clock.head)


async def follow_tasks(count: int, watch: Watch) -> None:
    """Measure a performer that follows open tasks over several idle blocks."""
    async with open_chain(count) as (chain, driver):
        seeds, signer = driver.build_seeds(confirmations=1), EcdsaSigner(KEYS.ecdsa, DOMAIN)
        moves = TaskUpdates(chain, driver.clock)

        async def refuse(*_: object, **__: object) -> None:
            raise RuntimeError("no seed is due")

        ports = Ports(
            reader=chain,
            view=ChainView(chain, driver.clock, seeds, moves),
            moves=moves,
            market=chain,
            floors=FeeFloors({}),
            clock=driver.clock,
            seeds=seeds,
            assess=refuse,  # type: ignore[arg-type]
            writer=MemoryStore(),
            signer=signer,
            chain_id=DOMAIN.chain_id,
            send=refuse,
            get_time_ms=lambda: 0,
            owns=lambda _project_id: True,
        )
        performer = Performer(ports, Metrics("benchmark"))
        following = [asyncio.create_task(performer.perform(one)) for one in await chain.fetch_open_tasks()]
        await let_others_run()
        with watch.measure():
            await driver.mine(LOOKS)
        for one in following:
            one.cancel()
        await asyncio.gather(*following, return_exceptions=True)


async def sweep(count: int, watch: Watch) -> None:
    """Measure a keeper's repeated sweeps over tasks and projects with nothing due."""
    async with open_chain(count) as (chain, driver):
        chain.project_count = count
        ports = KeeperPorts(
            reader=chain,
            market=chain,
            sets=chain,
            clock=driver.clock,
            sender=FakeSender(chain, KEYS.operator_id),
            operator_id=KEYS.operator_id,
            artefacts=MemoryStore(),
        )
        running = asyncio.create_task(Keeper(ports, Metrics("benchmark")).run(asyncio.Event(), sweep_blocks=1))
        await driver.mine(LOOKS)
        with watch.measure():
            await driver.mine(LOOKS)
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def hear_facts(count: int, watch: Watch) -> None:
    """Measure a notifier that handles new events after many earlier ones."""
    with TemporaryDirectory() as folder:
        connection = open_file(Path(folder) / "outbox.sqlite")
        rules = Rules({"team": Channel("team", Secret("json://team"))}, {"all": Rule("all", "team", NAMES)})
        outbox = Outbox(connection)
        teller = NotificationDispatcher(rules, outbox, Subjects(connection), portal_url="", now_ms=lambda: 0)

        def hear(first: int, last: int) -> None:
            for number in range(first, last):
                fact = events.SubmissionCommitted(ProjectId(1), SubmissionIndex(number), ALICE, bytes(32))
                teller.hear(Notification(str(number), "SubmissionCommitted", is_retracted=False, data={}), fact, 0)

        connection.execute("PRAGMA synchronous = OFF")  # the disk's time is not measured
        hear(0, count)
        with watch.measure():
            hear(count, count + NEW_FACTS)
            outbox.list_due("team", 0)
        connection.close()


async def put_back(count: int, watch: Watch) -> None:
    """Measure requeuing the records behind one that is being retried, as during a webhook outage."""
    lanes, lane = Lanes(lambda: 0, patience_ms=1), (Topic.CHAIN_EVENTS, b"")
    with watch.measure():
        for offset in range(count):
            delivery = Delivery(Record(*lane, b""), 0, offset, 0)
            lanes.find_earlier(lane, delivery)
            lanes.announce(lane, delivery, 1)


async def list_letters(count: int, watch: Watch) -> None:
    """Measure listing a service's dead letters."""
    delivery = Delivery(Record(Topic.EVALUATIONS, bytes(32), bytes(500)), 0, 0, 0)
    error = Invalid(Reason.BAD_ENVELOPE, "envelope is signed by another key")
    letters = [Delivery(build_dead_letter(delivery, error, topic="dlq"), 0, number, 0) for number in range(count)]
    with watch.measure():
        for letter in letters:
            describe(letter)


async def project_submissions(count: int, watch: Watch) -> None:
    """Measure a portal that indexes new submissions to a project that already has many."""
    chain = MarketChain()
    chain.mine(*publish())

    async def take(first: int, last: int) -> None:
        chain.records.clear()
        for index in range(first, last):
            chain.mine(*enter(1, index, Outcome.NOT_IMPROVED, 400_000 + index))
        taken = [TakenEvent(timed.record, 0) for timed in chain.records]
        with watch.measure():
            for start in range(0, len(taken), EVENTS_AT_ONCE):
                async with database.write() as connection:
                    await fold_events(connection, taken[start : start + EVENTS_AT_ONCE], DEPLOYMENT)

    with TemporaryDirectory() as folder:
        async with open_database(f"sqlite:///{folder}/portal.sqlite") as database:
            await take(1, count)
            await take(count, count + NEW_SUBMISSIONS)


WORK: Final[Mapping[str, Measure]] = {
    "votes that the own log has, at a signer's start": partial(take_over, knows_them=True),
    "votes that it has not": partial(take_over, knows_them=False),
    "tasks that an aggregator holds": fold_tasks,
    "tasks that a performer follows": follow_tasks,
    "tasks and projects that a keeper sweeps": sweep,
    "facts that a notifier has heard, at the next 1,000": hear_facts,
    "facts that wait behind one": put_back,
    "submissions that a portal has, at the next 100": project_submissions,
    "dead letters that are listed": list_letters,
}


@contextmanager
def _noted_memory(watch: Watch) -> Iterator[None]:
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    yield
    watch.mebibytes = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) / 1_024


@asynccontextmanager
async def open_chain(count: int) -> AsyncIterator[tuple[FakeChain, ChainDriver]]:
    """Open a fake chain with `count` tasks whose seed blocks are far in the future."""
    chain, store = FakeChain(OPERATORS), MemoryStore()
    for number in range(count):
        task = await open_task(chain, store, number=number)
        chain.put_task(replace(task, seed_block=BlockNumber(10**6), deadline=BlockNumber(10**6 + 100)))
    async with running_clock(chain) as driver:
        yield chain, driver


def measure(name: str, count: int) -> None:
    """Run one workload in this process, and print its time and memory."""
    configure_logging("benchmark", level="ERROR")
    watch = Watch()
    with _noted_memory(watch):
        asyncio.run(WORK[name](count, watch))
    print(json.dumps([watch.milliseconds, watch.mebibytes]))


def main() -> None:
    print(f"{'':52} {SMALL:>7,}             {10 * SMALL:>7,}              times")
    for name in WORK:
        (little, less), (much, more) = (_measure_apart(name, count) for count in (SMALL, 10 * SMALL))
        costs = f"{little:7.0f} ms {less:5.0f} MiB   {much:7.0f} ms {more:5.0f} MiB"
        print(f"{name:52} {costs}   {much / max(1, little):5.1f}", flush=True)


def _measure_apart(name: str, count: int) -> tuple[float, float]:
    """Run a workload in a new process, because a process keeps the memory that it has once used."""
    command = [sys.executable, "-m", "benchmarks.growth", name, str(count)]
    done = subprocess.run(command, check=True, capture_output=True, text=True)  # noqa: S603  our own module
    milliseconds, mebibytes = json.loads(done.stdout)
    return milliseconds, mebibytes


if __name__ == "__main__":
    if len(sys.argv) > 2:
        measure(sys.argv[1], int(sys.argv[2]))
    else:
        main()
