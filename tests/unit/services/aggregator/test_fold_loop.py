"""Tests for the loop that drives the aggregator's state machine: effect order, retries, dead letters, timer."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

import pytest

from services.aggregator.fold_loop import MAX_EARLY, FoldLoop, FoldPorts, Performed
from services.aggregator.handlers import EffectPorts, Interpreter
from tests.kit.aggregation.dict_fold import DictTable
from tests.kit.aggregation.signed import BLS, OPERATORS, sign_attestation, signer_of
from tests.kit.aggregation.votes import FIRST_BLOCK, RULES, attest, build_proposal, propose, vote_on
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import FakeChain, running_clock
from tests.kit.chain.tasks import build_task
from tests.kit.clock import FakeClock
from tests.kit.waiting import let_others_run, until, within
from zarathustra.bus.records import Delivery, Header, Record
from zarathustra.core.aggregation.changes import AttestationAccepted, Change, SignaturesVerified, TaskRead
from zarathustra.core.aggregation.effects import Effect, VerifySignatures
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.state import Ballot, HeldSignature, TaskState
from zarathustra.core.errors import Invalid, Retry, TooEarly
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, TaskStatus
from zarathustra.core.types import BlockNumber, TaskId, Topic
from zarathustra.runtime.rate_limits.dead_letters import MAX_PER_SENDER
from zarathustra.telemetry.metrics import Metrics

TASK = build_task()
PROPOSAL = build_proposal(TASK)
VOTE = vote_on(PROPOSAL)
READ = TaskRead(TASK, OPERATORS, BlockNumber(FIRST_BLOCK))
LATER = replace(READ, block=BlockNumber(FIRST_BLOCK + 1))
DELIVERY = Delivery(Record(Topic.ATTESTATIONS, TASK.task_id, b"value"), partition=1, offset=7, timestamp_ms=0)
ALL = [READ, propose(PROPOSAL), *(AttestationAccepted(sign_attestation(VOTE, slot)) for slot in range(3))]


@dataclass
class RecordingTable(DictTable):
    """A table that logs each write to `diary`."""

    diary: list[str]

    def __post_init__(self) -> None:
        super().__init__()

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        self.diary.append("save" if state is not None else "forget")
        super().put(task_id, state)


@dataclass
class World:
    """Fake dependencies of the loop. Each call raises the next error from its list of failures, if any is left."""

    changes: Sequence[Change] = ()
    intake_failures: list[Exception] = field(default_factory=list)
    send_failures: list[Exception] = field(default_factory=list)
    task: TaskRead | None = READ
    reads: list[int] = field(default_factory=list)  # the blocks at which the task was read
    diary: list[str] = field(default_factory=list)
    sent: list[Record] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.table = RecordingTable(self.diary)
        now_ms = FakeClock().now_ms
        interpreter = Interpreter(EffectPorts(BLS, signer_of(0), DOMAIN, now_ms), Metrics("aggregator"))
        self.ports = FoldPorts(
            self.intake, self.read_task, interpreter.perform, self.send, dead_letters="group.dlq.v1", get_time_ms=now_ms
        )
        self.loop = FoldLoop(self.ports, self.table, RULES, Metrics("fold"))

    async def intake(self, _delivery: Delivery) -> Sequence[Change]:
        if self.intake_failures:
            raise self.intake_failures.pop(0)
        return self.changes

    async def read_task(self, _task_id: TaskId) -> TaskRead:
        if self.task is None:
            raise Invalid(Reason.UNKNOWN_TASK, "read task")
        self.reads.append(self.task.block)
        return self.task

    async def send(self, records: Sequence[Record]) -> None:
        self.diary.append("send")
        if self.send_failures:
            raise self.send_failures.pop(0)
        self.sent += records


@pytest.fixture
async def world() -> World:
    """A test harness whose loop has already issued a certificate."""
    world = World(ALL)
    await world.loop.handle(DELIVERY)
    return world


async def test_failed_send_saves_nothing_and_the_record_is_resent() -> None:
    world = World(ALL, send_failures=[Retry(Reason.BUS_UNREACHABLE, "send")])

    await world.loop.handle(DELIVERY)

    assert world.diary == ["send", "send", "save"]
    assert [record.topic for record in world.sent] == [Topic.CERTIFICATES]


async def test_record_is_not_dropped_during_a_temporary_outage() -> None:
    world = World(ALL, intake_failures=[Retry(Reason.RPC_UNREACHABLE, "read task")])

    await world.loop.handle(DELIVERY)

    assert len(world.sent) == 1


async def test_early_record_does_not_block_later_records() -> None:
    early = TooEarly(Reason.UNKNOWN_TASK, "read task")
    world, folded = World(ALL, intake_failures=[early]), list[int]()
    for number in range(2):
        await world.loop.handle(DELIVERY, partial(folded.append, number))
    assert (folded, world.loop.list_deferred()) == ([1], [DELIVERY])

    world.intake_failures = [early]
    await world.loop.tick(LATER.block)
    assert (folded, world.loop.list_deferred()) == ([1], [DELIVERY])
    await world.loop.tick(LATER.block)
    assert (folded, world.loop.list_deferred()) == ([1, 0], [])


async def test_next_early_record_blocks_when_the_buffer_is_full() -> None:
    world, folded = World(ALL, intake_failures=[TooEarly(Reason.UNKNOWN_TASK, "")] * (MAX_EARLY + 1)), list[int]()
    for _ in range(MAX_EARLY):
        await world.loop.handle(DELIVERY)
    await world.loop.handle(DELIVERY, partial(folded.append, 1))
    assert (folded, len(world.loop.list_deferred())) == ([1], MAX_EARLY)


async def test_invalid_record_goes_to_the_dead_letter_queue_unchanged() -> None:
    world = World(ALL, intake_failures=[Invalid(Reason.BAD_ENVELOPE, "open envelope")])

    await world.loop.handle(DELIVERY)

    (letter,) = world.sent
    assert letter.topic == "group.dlq.v1"
    assert letter.value == b"value"
    assert letter.headers[Header.REASON] == b"bad_envelope"
    assert world.table.list_tasks() == []


async def test_flood_of_invalid_records_writes_few_dead_letters() -> None:
    """Each dead letter is flushed before the next record is handled, so a flood of them would delay the votes."""
    count = 10 * MAX_PER_SENDER
    world = World(ALL, intake_failures=[Invalid(Reason.UNKNOWN_OPERATOR, "read sender")] * count)
    for _ in range(count):
        await world.loop.handle(DELIVERY)
    assert len(world.sent) == MAX_PER_SENDER
    await world.loop.handle(DELIVERY)
    assert len(world.sent) == MAX_PER_SENDER + 1  # the certificate


async def test_unexpected_exception_propagates() -> None:
    world = World(ALL, intake_failures=[ZeroDivisionError()])

    with pytest.raises(ZeroDivisionError):
        await world.loop.handle(DELIVERY)


async def test_duplicate_record_changes_nothing(world: World) -> None:
    await world.loop.handle(DELIVERY)

    assert world.diary == ["send", "save"]


async def test_tick_writes_nothing_if_only_time_has_passed() -> None:
    world = World(ALL[:3])
    await world.loop.handle(DELIVERY)
    world.task = LATER

    await world.loop.tick(LATER.block)

    assert world.diary == ["save"]


async def test_lost_signature_verification_is_requested_again() -> None:
    """Simulates a crash after the state was saved, but before its votes' signatures were verified."""
    world = World(ALL[:2])
    await world.loop.handle(DELIVERY)
    state = world.table.get(TASK.task_id)
    ballot = {VOTE: _unverified_ballot()}
    world.table.put(TASK.task_id, replace(state, ballots=ballot))

    world.task = LATER
    await world.loop.tick(LATER.block)

    assert len(world.sent) == 1


async def test_new_block_triggers_a_tick() -> None:
    """Without the timer, a quorum that lacks some operators would wait for their votes forever."""
    world, stop = World(ALL[:4]), asyncio.Event()
    await world.loop.handle(DELIVERY)
    async with running_clock(FakeChain(OPERATORS, head=FIRST_BLOCK)) as driver:
        running = asyncio.create_task(world.loop.run_timer(driver.clock, stop))
        await let_others_run()
        world.task = replace(READ, block=BlockNumber(FIRST_BLOCK + RULES.collect_blocks))
        await driver.mine()
        await until(lambda: len(world.sent) == 1)
        stop.set()
        await within(running)


async def test_block_that_arrives_during_a_tick_gets_its_own_tick(world: World) -> None:
    stop, answered = asyncio.Event(), asyncio.Event()

    async def read_slowly(task_id: TaskId) -> TaskRead:
        await answered.wait()
        return await world.read_task(task_id)

    loop = FoldLoop(replace(world.ports, read_task=read_slowly), world.table, RULES, Metrics("fold"))
    async with running_clock(FakeChain(OPERATORS, head=FIRST_BLOCK)) as driver:
        running = asyncio.create_task(loop.run_timer(driver.clock, stop))
        await let_others_run()
        await driver.mine(2)
        answered.set()
        await let_others_run()
        stop.set()
        await within(running)

    assert len(world.reads) == 2


async def test_no_tick_runs_until_the_table_is_recovered(world: World) -> None:
    stop, recovered = asyncio.Event(), asyncio.Event()
    async with running_clock(FakeChain(OPERATORS, head=FIRST_BLOCK)) as driver:
        running = asyncio.create_task(world.loop.run_timer(driver.clock, stop, recovered.is_set))
        await let_others_run()
        await driver.mine()
        await let_others_run()
        assert not world.reads
        recovered.set()
        await driver.mine()
        await until(lambda: len(world.reads) == 1)
        stop.set()
        await within(running)


async def test_unanswered_node_request_is_retried_on_the_next_tick() -> None:
    world = World(ALL[:2])
    await world.loop.handle(DELIVERY)
    world.send_failures = [Retry(Reason.BUS_UNREACHABLE, "send")]
    state = world.table.get(TASK.task_id)
    world.table.put(TASK.task_id, replace(state, ballots={VOTE: _unverified_ballot()}))

    world.task = LATER
    await world.loop.tick(LATER.block)
    assert world.sent == []
    await world.loop.tick(LATER.block)
    assert len(world.sent) == 1


async def test_reorged_task_is_evicted_after_a_delay(world: World) -> None:
    world.task = None

    await world.loop.tick(BlockNumber(FIRST_BLOCK + 1))
    await world.loop.tick(BlockNumber(FIRST_BLOCK + RULES.forget_blocks))
    assert world.table.list_tasks() == [TASK.task_id]
    await world.loop.tick(BlockNumber(FIRST_BLOCK + 1 + RULES.forget_blocks))
    assert world.table.list_tasks() == []


async def test_state_is_unchanged_if_the_node_rejects_the_task_read(world: World) -> None:
    before = world.table.get(TASK.task_id)

    async def refuse(_task_id: TaskId) -> TaskRead:
        raise Invalid(Reason.REVERTED, "read set")

    loop = FoldLoop(replace(world.ports, read_task=refuse), world.table, RULES, Metrics("fold"))
    await loop.tick(LATER.block)
    assert world.table.get(TASK.task_id) == before


async def test_table_entry_from_a_later_release_is_not_treated_as_a_task(world: World) -> None:
    world.table.put(TaskId(b"later"), world.table.get(TASK.task_id))
    await world.loop.tick(LATER.block)
    assert len(world.reads) == 1


async def test_state_written_by_a_later_release_stops_the_service(world: World) -> None:

    def refuse(_task_id: TaskId) -> TaskState:
        raise Invalid(Reason.BAD_SETTING, "a later release wrote the aggregator's state")

    world.table.get = refuse  # type: ignore[method-assign]
    with pytest.raises(Invalid, match="later release"):
        await world.loop.tick(LATER.block)


async def test_old_final_task_is_evicted_and_late_votes_do_not_restore_it(world: World) -> None:
    settled = build_task(status=TaskStatus.SETTLED)
    for block in (110, 110 + RULES.forget_blocks):
        world.task = TaskRead(settled, OPERATORS, BlockNumber(block))
        await world.loop.tick(BlockNumber(block))
    assert world.table.list_tasks() == []

    world.changes = [world.task or READ, *attest(VOTE, OPERATORS.operators)]
    await world.loop.handle(DELIVERY)
    assert world.table.list_tasks() == []


async def test_final_task_is_polled_with_backoff_until_evicted(world: World) -> None:
    settled = build_task(status=TaskStatus.SETTLED)
    reads = await _tick_blocks(world, settled, range(110, 111 + RULES.forget_blocks))
    assert reads == [110, 111, 112, 114, 118, 126, 142, 174]
    assert world.table.list_tasks() == []


async def test_task_is_polled_every_block_again_after_its_settlement_is_undone(world: World) -> None:
    await _tick_blocks(world, build_task(status=TaskStatus.SETTLED), range(110, 113))
    assert await _tick_blocks(world, TASK, range(113, 118)) == [114, 115, 116, 117]


async def test_record_implying_an_undone_settlement_triggers_a_read_next_block(world: World) -> None:
    assert (await _tick_blocks(world, build_task(status=TaskStatus.SETTLED), range(110, 128)))[-1] == 126
    world.changes = [replace(READ, block=BlockNumber(127))]
    await world.loop.handle(DELIVERY)
    assert await _tick_blocks(world, TASK, range(128, 130)) == [128, 129]


async def test_task_evicted_during_a_read_is_not_restored(world: World) -> None:

    async def forget_and_read(task_id: TaskId) -> TaskRead:
        world.table.put(task_id, None)
        return READ

    loop = FoldLoop(replace(world.ports, read_task=forget_and_read), world.table, RULES, Metrics("fold"))
    await loop.tick(BlockNumber(FIRST_BLOCK))

    assert world.table.list_tasks() == []


async def test_task_evicted_and_reorged_during_a_read_stays_evicted() -> None:
    world = World([READ])
    await world.loop.handle(DELIVERY)

    async def read_task(task_id: TaskId) -> TaskRead:
        world.table.put(task_id, None)
        raise Invalid(Reason.UNKNOWN_TASK, "read task")

    loop = FoldLoop(replace(world.ports, read_task=read_task), world.table, RULES, Metrics("fold"))
    await loop.tick(LATER.block)
    assert world.table.list_tasks() == []


async def test_several_tasks_are_read_together() -> None:
    """Reading a thousand tasks sequentially would take longer than a block."""
    world = World(ALL)
    tasks = [build_task(name=number) for number in range(5)]
    for task in tasks:
        world.table.put(task.task_id, fold(None, replace(READ, task=task), RULES).state)
    all_are_asked = asyncio.Barrier(len(tasks))

    async def read_with_the_others(task_id: TaskId) -> TaskRead:
        await all_are_asked.wait()
        return replace(READ, task=next(task for task in tasks if task.task_id == task_id))

    loop = FoldLoop(replace(world.ports, read_task=read_with_the_others), world.table, RULES, Metrics("fold"))
    await within(loop.tick(BlockNumber(FIRST_BLOCK)))


async def test_record_waits_while_another_is_being_processed() -> None:
    """Both records update the same state, so interleaving them would lose one update."""
    world = World(ALL)
    gate, sends = asyncio.Event(), [0]

    async def slow_send(_records: Sequence[Record]) -> None:
        sends[0] += 1
        await gate.wait()

    async def verify_at_once(effect: Effect) -> Performed:
        if not isinstance(effect, VerifySignatures):
            return Performed(records=(DELIVERY.record,))
        good = frozenset(signer.operator_id for signer in effect.signers)
        return Performed(changes=(SignaturesVerified(effect.vote, good, frozenset()),))

    ports = replace(world.ports, send=slow_send, perform=verify_at_once)
    loop = FoldLoop(ports, world.table, RULES, Metrics("fold"))
    both = asyncio.gather(loop.handle(DELIVERY), loop.handle(DELIVERY))
    await let_others_run()
    assert sends == [1]

    gate.set()
    await both
    assert sends == [1]  # the second found the certificate already issued


async def _tick_blocks(world: World, task: Task, blocks: range) -> list[int]:
    """Tick once per block while the chain holds `task`, and return the blocks at which the task was read."""
    world.reads.clear()
    for block in blocks:
        world.task = TaskRead(task, OPERATORS, BlockNumber(block))
        await world.loop.tick(BlockNumber(block))
    return list(world.reads)


def _unverified_ballot() -> Ballot:
    return Ballot(
        {
            operator.operator_id: HeldSignature(sign_attestation(VOTE, operator.slot).signature)
            for operator in OPERATORS.operators
        }
    )
