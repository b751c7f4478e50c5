"""Tests for the performer over a task's lifetime: when and what it proposes, and when it stops."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from services.performer.handlers import Performer, Ports
from services.performer.pins import RELEASE_BLOCKS, release_pins
from services.performer.places import MAX_FOLLOWED_OF_OWNER, MAX_NEW_TASKS, Places
from tests.kit.bus.records import RecordingProducer, deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.chain.fake import ChainDriver, FakeChain, build_stored_project, open_task, running_clock
from tests.kit.chain.tasks import change_input
from tests.kit.clock import FakeClock
from tests.kit.metrics import count
from tests.kit.scoring.adapters import freeze
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, SQUARE, data_evaluator
from tests.kit.scoring.fake_models import BROKEN_MODEL, Artefacts, ArtefactStore, ModelEvaluator, make_model
from tests.kit.signing.operators import OperatorKeys, make_keys, seal_operators
from tests.kit.waiting import DEADLINE_S, let_others_run, until, within
from zarathustra.bus.records import Header, Record
from zarathustra.core.digests import evaluation_digest, report_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import ChainEvent, Fact, ProjectClosed, Retracted, TaskOpened
from zarathustra.core.fees import FeeFloors
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, TaskStatus, attempt_begin, attempt_end
from zarathustra.core.types import (
    ZERO32,
    ZERO_ADDRESS,
    Address,
    Attempt,
    BlockHash,
    BlockNumber,
    Cid,
    OperatorId,
    ProjectId,
    SubmissionIndex,
    TaskId,
    Topic,
    Wei,
)
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.formats.report import check_report
from zarathustra.operator.assessment import Assessor
from zarathustra.operator.chain_state.task_updates import TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.records import read_message
from zarathustra.signing.ecdsa import recover_address
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.codec import encode
from zarathustra.wire.evaluator import Priority

KEYS = tuple(make_keys(number) for number in range(3))
CONFIRMATIONS = 2
NO_FLOORS = FeeFloors({})
COIN, TOKEN = ZERO_ADDRESS, Address(b"\x70" * 20)
FEE = Wei(100)


@dataclass
class Site:
    """One operator's performer, with its IPFS node, producer and metrics."""

    keys: OperatorKeys
    performer: Performer
    metrics: Metrics
    node: MemoryStore
    producer: RecordingProducer
    pinned_when_sent: list[bool] = field(default_factory=list)


@dataclass
class Scene:
    """Test harness with a fake chain, a shared store, a fake evaluator and the running performers."""

    chain: FakeChain
    driver: ChainDriver
    files: MemoryStore
    artefacts: ArtefactStore
    evaluator: ModelEvaluator
    running: list[asyncio.Task[Any]] = field(default_factory=list)
    noted_fees: list[Wei] = field(default_factory=list)

    def open_site(
        self,
        keys: OperatorKeys,
        floors: FeeFloors = NO_FLOORS,
        *,
        owns: Callable[[ProjectId], bool] = lambda _project_id: True,
        places: Places | None = None,
    ) -> Site:
        """Create a performer for an operator. `owns` says which projects are assigned to this replica."""
        metrics, producer = Metrics("performer"), RecordingProducer()
        node = MemoryStore(source=self.artefacts)
        pinned: list[bool] = []

        async def send(records: Sequence[Record]) -> None:
            for record in records:
                task = self.chain.get_task(TaskId(record.key))
                pinned.append(all(is_pinned(node, cid) for cid in list_inputs(task)))
            await producer.send(records)

        seeds = self.driver.build_seeds(confirmations=CONFIRMATIONS)
        moves = TaskUpdates(self.chain, self.driver.clock)
        ports = Ports(
            reader=self.chain,
            view=ChainView(self.chain, self.driver.clock, seeds, moves),
            moves=moves,
            market=self.chain,
            floors=floors,
            clock=self.driver.clock,
            seeds=seeds,
            assess=Assessor(self.artefacts, self.evaluator.evaluate, busy_seconds=0).assess,
            writer=node,
            signer=EcdsaSigner(keys.ecdsa, DOMAIN),
            chain_id=DOMAIN.chain_id,
            send=send,
            get_time_ms=FakeClock().now_ms,
            owns=owns,
            note_fee=lambda _project_id, _token, fee: self.noted_fees.append(fee),
        )
        return Site(keys, Performer(ports, metrics, places), metrics, node, producer, pinned)

    def start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Run `work` in the background until it finishes or the test ends."""
        self.running.append(asyncio.create_task(work))
        return self.running[-1]

    async def open_task(self, artefacts: Artefacts | None = None, **changes: Any) -> Task:
        return await open_task(self.chain, self.files, artefacts, **changes)

    def find_site(
        self, task: Task, attempt: int = 0, *, floors: FeeFloors = NO_FLOORS, places: Places | None = None
    ) -> Site:
        """Create the performer that is selected for the given attempt. The seed block must already be mined."""
        chosen = self.chain.get_performer(task, attempt)
        keys = next(keys for keys in KEYS if keys.operator_id == chosen.operator_id)
        return self.open_site(keys, floors, places=places)

    async def open_attempt(
        self,
        artefacts: Artefacts | None = None,
        *,
        attempt: int = 0,
        floors: FeeFloors = NO_FLOORS,
        places: Places | None = None,
        **changes: Any,
    ) -> tuple[Task, Site]:
        """Open a task, mine until its seed is known, and return it with the performer of the given attempt."""
        task = await self.open_task(artefacts, **changes)
        await self.mine_to_seed(task)
        return task, self.find_site(task, attempt, floors=floors, places=places)

    async def propose(self, artefacts: Artefacts | None = None, **how: Any) -> tuple[Task, Site]:
        """Open a task, and let the attempt's performer propose."""
        task, site = await self.open_attempt(artefacts, **how)
        await self.let_propose(site, task)
        return task, site

    async def let_propose(self, site: Site, task: Task) -> None:
        self.start(site.performer.perform(task.task_id))
        await until(lambda: len(site.producer.records) == 1)

    async def open_everywhere(self) -> tuple[Task, list[Site]]:
        """Open a task and start every operator's performer on it."""
        task = await self.open_task()
        sites = [self.open_site(keys) for keys in KEYS]
        for site in sites:
            self.start(site.performer.perform(task.task_id))
        return task, sites

    def pay(self, token: Address, fee: Wei) -> None:
        """Set the token and the amount of the project's evaluation fee."""
        self.chain.projects[ProjectId(1)] = replace(build_stored_project(), token=token, fee=fee)

    async def mine_to_seed(self, task: Task) -> None:
        await self.driver.mine_to(task.seed_block + CONFIRMATIONS)


@asynccontextmanager
async def open_scene() -> AsyncIterator[Scene]:
    chain, files = FakeChain(seal_operators(*KEYS), head=10), MemoryStore()
    async with running_clock(chain) as driver:
        scene = Scene(chain, driver, files, ArtefactStore(files), ModelEvaluator())
        try:
            yield scene
        finally:
            for task in scene.running:
                task.cancel()
            await asyncio.gather(*scene.running, return_exceptions=True)


@pytest.fixture
async def scene() -> AsyncIterator[Scene]:
    async with open_scene() as opened:
        yield opened


def list_inputs(task: Task) -> list[Cid]:
    given = task.input
    return [given.architecture_cid, given.evaluator_cid, given.champion_cid, given.challenger_cid]


def is_pinned(node: MemoryStore, cid: Cid) -> bool:
    """Return whether the node has pinned `cid`; False also for text that is not a CID."""
    try:
        return node.is_pinned(cid)
    except Invalid:
        return False


def list_proposals(site: Site) -> list[EvaluationProposed]:
    """Return the proposals that the performer sent, verified and decoded as a consumer would."""
    proposals: list[EvaluationProposed] = []
    for record in site.producer.records:
        sender, message = read_message(deliver(record), DOMAIN)
        assert sender == site.keys.operator_id
        assert isinstance(message, EvaluationProposed)
        proposals.append(message)
    return proposals


def list_attempts(site: Site) -> list[int]:
    return [proposal.evaluation.attempt for proposal in list_proposals(site)]


def event_of(fact: Fact, *, is_retracted: bool = False) -> Record:
    event = ChainEvent(31_337, BlockNumber(7), BlockHash(b"\xb1" * 32), ZERO32, 3, ProjectId(9), fact)
    value = Retracted(event) if is_retracted else event
    return Record(Topic.CHAIN_EVENTS, b"\x09", encode(value), {str(Header.TYPE): type(value).__name__.encode()})


def opening_of(task: Task) -> TaskOpened:
    return TaskOpened(
        task_id=task.task_id,
        project_id=task.project_id,
        submission_index=task.submission_index,
        opening=0,
        input_root=task.input_root,
        k=0,
        champion_index=SubmissionIndex(0),
        set_version=task.set_version,
        seed_block=task.seed_block,
        deadline=task.deadline,
    )


# ---- contents of a proposal


async def test_performer_proposes_a_signed_evaluation_with_its_report(scene: Scene) -> None:
    task, site = await scene.propose()

    (proposal,) = list_proposals(site)
    evaluation = proposal.evaluation
    assert (evaluation.task_id, evaluation.attempt, evaluation.code) == (task.task_id, 0, Code.VALID)
    assert evaluation.performer == site.keys.operator_id
    assert evaluation.input_hash == scene.chain.get_input_hash(task)
    assert evaluation.challenger_score - evaluation.champion_score == 400_000
    signer = recover_address(evaluation_digest(DOMAIN, evaluation), proposal.performer_signature)
    assert OperatorId(signer) == site.keys.operator_id
    assert evaluation.report_hash == report_hash(proposal.proof_of_task)
    check_report(await site.node.fetch(proposal.proof_of_task, max_bytes=MAX_REPORT_BYTES), evaluation)
    await until(lambda: count(site.metrics, "evaluations_total", code="VALID", reason="") == 1)


async def test_performer_pins_the_inputs_before_proposing(scene: Scene) -> None:
    _, site = await scene.propose()
    assert site.pinned_when_sent == [True]
    assert site.node.is_pinned(list_proposals(site)[0].proof_of_task)


async def test_pins_are_released_a_week_after_the_project_ends(scene: Scene) -> None:
    task, site = await scene.propose()
    last = max((await scene.chain.fetch_stored_project(task.project_id)).open_until, task.deadline) + 50_400
    assert [await site.node.release(format_pin_name(DOMAIN.chain_id, head)) for head in (last - 1, last)] == [0, 5]


async def test_pin_release_is_retried_after_a_day_if_the_ipfs_node_is_down(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []

    async def refuse(head: str) -> int:
        asked.append(head)
        raise Retry(Reason.UNAVAILABLE, "ask IPFS node")

    monkeypatch.setattr(scene.files, "release", refuse)
    first = scene.chain.head
    scene.start(release_pins(scene.files, scene.driver.clock, 1, asyncio.Event()))
    for blocks in (0, RELEASE_BLOCKS - 1, 1):
        scene.chain.mine(blocks)
        await scene.driver.settle()
    assert asked == [format_pin_name(1, block) for block in (first, first + RELEASE_BLOCKS)]


async def test_referenced_base_model_and_data_set_are_pinned_too(scene: Scene) -> None:
    """Otherwise an owner could unpin these files and take the contributors' work without paying."""
    cids = await scene.files.add(b"base"), await scene.files.add(b"rows")
    named = Artefacts(architecture=freeze(SQUARE, b"base", "h"), evaluator=data_evaluator(b"rows"))
    _, site = await scene.propose(named)
    assert all(site.node.is_pinned(cid) for cid in cids)


@pytest.mark.parametrize(("quality", "is_pinned"), [(500_001, True), (400_000, False)])
async def test_challenger_that_cannot_win_is_cached_for_voting_but_not_pinned(
    scene: Scene, quality: int, is_pinned: bool
) -> None:
    task, site = await scene.propose(Artefacts(challenger=make_model(quality)))
    assert site.node.is_pinned(task.input.challenger_cid) is is_pinned
    assert await site.node.prepare(task.input.challenger_cid, max_bytes=100) > 0


async def test_performer_proposes_without_pinning_when_storage_is_low(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise pins for untrusted projects could fill the store and block every task."""

    async def refuse(_length: int, *, is_pinned: bool) -> None:
        raise Retry(Reason.STORE_FULL, "node has no room")

    task, site = await scene.open_attempt()
    monkeypatch.setattr(site.node, "validate_room", refuse)
    await scene.let_propose(site, task)
    assert not any(is_pinned(site.node, cid) for cid in list_inputs(task))
    assert count(site.metrics, "unpinned_tasks_total") == 1


async def test_invalid_challenger_is_proposed_as_invalid_with_the_reason(scene: Scene) -> None:
    _, site = await scene.propose(Artefacts(challenger=BROKEN_MODEL))
    assert list_proposals(site)[0].evaluation.code is Code.INVALID
    await until(lambda: count(site.metrics, "evaluations_total", code="INVALID", reason="bad_header") == 1)


# ---- evaluating on request


async def test_execute_returns_the_proposed_evaluation_without_publishing_it(scene: Scene) -> None:
    task, site = await scene.open_attempt()
    evaluated = await within(site.performer.execute(task.task_id))
    assert site.producer.records == []
    await scene.let_propose(site, task)
    (proposal,) = list_proposals(site)
    assert (proposal.evaluation, proposal.proof_of_task) == (evaluated.evaluation, evaluated.proof_of_task)


async def test_execute_rejects_a_task_that_is_not_ours_too_early_or_final(scene: Scene) -> None:
    early = await scene.open_task(number=2)
    with pytest.raises(Retry, match="no_seed"):
        await scene.open_site(KEYS[0]).performer.execute(early.task_id)
    task, site = await scene.open_attempt(attempt=1)
    with pytest.raises(Invalid, match="wrong_performer"):
        await site.performer.execute(task.task_id)
    await scene.driver.mine_to(task.deadline)
    with pytest.raises(Invalid, match="wrong_performer"):  # past the deadline there is no performer
        await site.performer.execute(task.task_id)
    scene.chain.put_task(replace(task, status=TaskStatus.SETTLED))
    await scene.driver.mine()
    with pytest.raises(Invalid, match="task_closed"):
        await site.performer.execute(task.task_id)


# ---- timing of proposals


async def test_each_performer_proposes_once_per_own_attempt_while_nobody_votes(scene: Scene) -> None:
    task, sites = await scene.open_everywhere()
    await scene.driver.mine_to(task.deadline + 1)
    await within(asyncio.gather(*scene.running))

    proposed = sorted((attempt, site.keys.operator_id) for site in sites for attempt in list_attempts(site))
    expected = [(attempt, scene.chain.get_performer(task, attempt).operator_id) for attempt in range(3)]
    assert [one for one in proposed if one[0] < task.max_attempts] == expected


async def test_nothing_is_proposed_before_the_seed_has_enough_confirmations(scene: Scene) -> None:
    task, sites = await scene.open_everywhere()
    await scene.driver.mine_to(task.seed_block + CONFIRMATIONS - 1)
    assert sum(len(site.producer.records) for site in sites) == 0
    await scene.driver.mine()
    await until(lambda: sum(len(site.producer.records) for site in sites) == 1)


async def test_next_performer_proposes_at_once_after_a_rejected_attempt(scene: Scene) -> None:
    task, site = await scene.open_attempt(attempt=1)
    scene.start(site.performer.perform(task.task_id))
    await let_others_run()
    assert list_attempts(site) == []

    scene.chain.mine()
    scene.chain.reject_attempt(task.task_id)
    await scene.driver.settle()
    await until(lambda: len(site.producer.records) == 1)
    assert list_attempts(site) == [1]
    assert scene.chain.head < attempt_end(task, Attempt(0))


async def test_performer_proposes_in_its_next_attempt_when_every_attempt_is_rejected(scene: Scene) -> None:
    task, site = await scene.propose(max_attempts=6)
    for _ in KEYS:
        scene.chain.mine()
        scene.chain.reject_attempt(task.task_id)
        await scene.driver.settle()
    await until(lambda: len(site.producer.records) == 2)
    assert list_attempts(site) == [0, 3]


async def test_restarted_performer_proposes_the_same_bytes(scene: Scene) -> None:
    task = await scene.open_task()
    await scene.mine_to_seed(task)
    sites = [scene.find_site(task) for _ in range(2)]
    for site in sites:
        running = scene.start(site.performer.perform(task.task_id))
        await until(lambda site=site: len(site.producer.records) == 1)  # type: ignore[misc]
        running.cancel()
    assert sites[0].producer.records == sites[1].producer.records


async def test_performer_proposes_again_after_a_reorg_of_the_seed_block(scene: Scene) -> None:
    task, sites = await scene.open_everywhere()
    await scene.mine_to_seed(task)
    before = scene.chain.get_input_hash(task)
    await until(lambda: sum(len(site.producer.records) for site in sites) == 1)

    await scene.driver.reorganise(CONFIRMATIONS + 1, mined=CONFIRMATIONS + 2)
    after = scene.chain.get_input_hash(task)
    assert after != before
    await until(lambda: sum(len(site.producer.records) for site in sites) == 2)
    hashes = {proposal.evaluation.input_hash for site in sites for proposal in list_proposals(site)}
    assert hashes == {before, after}


async def test_performer_uses_the_new_input_after_a_reorg_of_the_opening_block(scene: Scene) -> None:
    """After a reorg the same task may have another champion, so the copy read before the wait is stale."""
    task, sites = await scene.open_everywhere()
    await let_others_run()
    champion = await scene.files.add(make_model(100_000))
    task = scene.chain.put_task(change_input(task, champion_cid=champion))
    await scene.driver.mine_to(attempt_end(task, Attempt(0)))

    expected = scene.chain.get_input_hash(task)
    assert {proposal.evaluation.input_hash for site in sites for proposal in list_proposals(site)} == {expected}


async def test_duplicate_task_is_tracked_once(scene: Scene) -> None:
    task, site = await scene.propose()
    await within(site.performer.perform(task.task_id))  # returns at once
    await scene.driver.mine()
    assert len(site.producer.records) == 1


# ---- evaluation priorities


async def follow_slowly(scene: Scene, site: Site, task: Task) -> list[Priority]:
    """Follow a task while the evaluator is blocked, and return the priorities of the queued requests."""
    scene.evaluator.gate = asyncio.Event()
    scene.start(site.performer.perform(task.task_id))
    await let_others_run()
    return scene.evaluator.waiting


@pytest.mark.parametrize("status", [TaskStatus.SETTLED, TaskStatus.EXPIRED])
@pytest.mark.parametrize(("attempt", "priority"), [(0, Priority.PROPOSAL), (1, Priority.EARLY)])
async def test_evaluation_starts_once_the_seed_is_known_and_runs_until_the_task_is_final(
    scene: Scene, attempt: int, priority: Priority, status: TaskStatus
) -> None:
    task, site = await scene.open_attempt(attempt=attempt)
    waiting = await follow_slowly(scene, site, task)
    await scene.driver.mine()
    assert waiting == [priority]
    scene.chain.close_task(task.task_id, status)
    await scene.driver.mine()
    await within(scene.running[-1])
    assert (waiting, site.producer.records) == ([], [])


async def test_evaluation_continues_for_our_validator_after_our_attempt_ends(scene: Scene) -> None:
    task, site = await scene.open_attempt()
    waiting = await follow_slowly(scene, site, task)
    await scene.driver.mine_to(attempt_end(task, Attempt(0)) + 3)
    assert (waiting, len(scene.evaluator.requests)) == ([Priority.PROPOSAL], 1)


async def test_task_is_not_evaluated_if_it_pays_too_little_or_we_cannot_attest(scene: Scene) -> None:
    scene.pay(COIN, FEE)
    task, site = await scene.open_attempt(attempt=1, floors=FeeFloors({COIN: Wei(FEE + 1)}))
    assert await follow_slowly(scene, site, task) == []
    assert await follow_slowly(scene, scene.open_site(make_keys(9)), task) == []


@pytest.mark.parametrize(
    ("artefacts", "statuses", "expected"),
    [
        (Artefacts(evaluator=PYTHON_EVALUATOR), [TaskStatus.EXPIRED], Priority.LOW),
        (Artefacts(evaluator=PYTHON_EVALUATOR), [TaskStatus.EXPIRED, TaskStatus.SETTLED], Priority.PROPOSAL),
        (Artefacts(), [TaskStatus.EXPIRED], Priority.PROPOSAL),
    ],
    ids=["python", "settled since", "bit-exact"],
)
async def test_non_bit_exact_project_gets_low_priority_after_an_expired_task(
    scene: Scene, artefacts: Artefacts, statuses: list[TaskStatus], expected: Priority
) -> None:
    site = scene.open_site(KEYS[0])
    for number, status in enumerate(statuses):
        task = await scene.open_task(artefacts, number=number)
        following = scene.start(site.performer.perform(task.task_id))
        await scene.mine_to_seed(task)
        scene.chain.close_task(task.task_id, status)
        await scene.driver.mine()
        await within(following)
    task = await scene.open_task(artefacts, number=9)
    waiting = await follow_slowly(scene, site, task)
    await scene.driver.mine_to(task.deadline - 1)  # one of the three attempts was ours
    assert min(waiting) is expected


# ---- minimum fees


@pytest.mark.parametrize(
    ("token", "priced", "floor"),
    [
        (COIN, COIN, FEE),
        (COIN, COIN, FEE - 1),
        (COIN, COIN, 0),
        (TOKEN, TOKEN, FEE),
        (TOKEN, TOKEN, 0),
        (TOKEN, COIN, FEE + 1),
    ],
)
async def test_task_that_pays_the_minimum_fee_for_its_token_gets_a_proposal(
    scene: Scene, token: Address, priced: Address, floor: int
) -> None:
    scene.pay(token, FEE)
    task, site = await scene.open_attempt(floors=FeeFloors({priced: Wei(floor)}))
    scene.start(site.performer.perform(task.task_id))
    await scene.driver.mine()
    assert list_attempts(site) == [0]
    assert count(site.metrics, "failures_total", reason="low_fee") == 0
    assert set(scene.noted_fees) == {FEE}


@pytest.mark.parametrize("token", [COIN, TOKEN], ids=["coin", "token"])
async def test_attempt_below_the_minimum_fee_is_skipped_and_reported_once(scene: Scene, token: Address) -> None:
    scene.pay(token, FEE)
    task, site = await scene.open_attempt(floors=FeeFloors({token: Wei(FEE + 1)}))
    scene.start(site.performer.perform(task.task_id))
    await scene.driver.mine_to(attempt_end(task, Attempt(0)))
    assert site.producer.records == []
    assert not any(is_pinned(site.node, cid) for cid in list_inputs(task))
    assert count(site.metrics, "failures_total", reason="low_fee") == 1


async def test_next_performer_proposes_when_the_first_skips_its_attempt(scene: Scene) -> None:
    scene.pay(COIN, FEE)
    task = await scene.open_task()
    await scene.mine_to_seed(task)
    first, second = scene.find_site(task, floors=FeeFloors({COIN: Wei(FEE + 1)})), scene.find_site(task, attempt=1)
    for site in (first, second):
        scene.start(site.performer.perform(task.task_id))
    await scene.driver.mine_to(attempt_begin(task, Attempt(1)) + 1)
    assert (list_attempts(first), list_attempts(second)) == ([], [1])


# ---- stopping


@pytest.mark.parametrize("status", [TaskStatus.SETTLED, TaskStatus.EXPIRED])
async def test_performer_stops_when_the_task_becomes_final(scene: Scene, status: TaskStatus) -> None:
    task = await scene.open_task()
    site = scene.open_site(KEYS[0])
    following = scene.start(site.performer.perform(task.task_id))
    await scene.mine_to_seed(task)
    scene.chain.close_task(task.task_id, status)
    await scene.driver.mine()
    await within(following)
    assert count(site.metrics, "followed_tasks") == 0


async def test_performer_stops_when_the_deadline_passes(scene: Scene) -> None:
    task = await scene.open_task()
    following = scene.start(scene.open_site(KEYS[0]).performer.perform(task.task_id))
    await scene.driver.mine_to(task.deadline - 1)
    assert not following.done()
    await scene.driver.mine()
    await within(following)


async def test_unknown_task_raises_retry(scene: Scene) -> None:
    """Our node may lag behind the indexer's node, so the record is retried, and eventually dead-lettered."""
    site = scene.open_site(KEYS[0])
    with pytest.raises(Retry, match=r"^unknown_task:"):
        await within(site.performer.perform(TaskId(b"\x77" * 32)))
    assert count(site.metrics, "followed_tasks") == 0


@pytest.mark.parametrize("has_seed", [True, False])
async def test_task_removed_by_a_reorg_raises_retry_at_the_next_block(scene: Scene, has_seed: bool) -> None:
    task = await scene.open_task()
    following = scene.start(scene.open_site(KEYS[0]).performer.perform(task.task_id))
    await (scene.mine_to_seed(task) if has_seed else let_others_run())
    scene.chain.remove_task(task.task_id)
    await scene.driver.mine()
    assert (scene.chain.head > task.seed_block) == has_seed
    with pytest.raises(Retry, match=r"^unknown_task:"):
        await within(following)


@pytest.mark.parametrize("part", ["rpc", "bus"])
async def test_rpc_or_bus_outage_raises_retry_and_the_proposal_is_sent_later(scene: Scene, part: str) -> None:
    task, site = await scene.open_attempt()
    broken = scene.chain if part == "rpc" else site.producer
    broken.is_reachable = False
    with pytest.raises(Retry, match=f"^{part}_unreachable:"):
        await within(site.performer.perform(task.task_id))
    broken.is_reachable = True
    await scene.let_propose(site, task)


# ---- unavailable artefacts


async def test_unreachable_store_is_retried_every_block(scene: Scene) -> None:
    task, site = await scene.open_attempt()
    scene.artefacts.is_reachable = False
    scene.start(site.performer.perform(task.task_id))
    await let_others_run()
    await scene.driver.mine(2)
    assert count(site.metrics, "failures_total", reason="unavailable") == 3
    scene.artefacts.is_reachable = True
    await scene.driver.mine()
    await until(lambda: len(site.producer.records) == 1)
    assert list_proposals(site)[0].evaluation.code is Code.VALID


async def test_evaluation_that_cannot_finish_is_proposed_as_unfinished_only_late_in_the_task(scene: Scene) -> None:
    def fail() -> None:
        raise Retry(Reason.MEMORY, "too large for this machine")

    scene.evaluator.on_evaluated = fail
    task = await scene.open_task()
    await scene.mine_to_seed(task)
    sites = [scene.find_site(task, attempt) for attempt in (0, 2)]
    for site in sites:
        scene.start(site.performer.perform(task.task_id))
    await scene.driver.mine_to(attempt_begin(task, Attempt(2)))
    await until(lambda: len(sites[1].producer.records) == 1)
    assert list_proposals(sites[1])[0].evaluation.code is Code.UNFINISHED
    assert list_proposals(sites[0]) == []


async def test_performer_gives_up_at_the_end_of_the_attempt_if_the_evaluator_stays_busy(scene: Scene) -> None:
    task, site = await scene.open_attempt()
    scene.evaluator.busy = 10**9
    scene.start(site.performer.perform(task.task_id))
    await scene.driver.mine_to(attempt_end(task, Attempt(0)))
    assert count(site.metrics, "failures_total", reason="out_of_time") == 0
    await scene.driver.mine()
    await until(lambda: count(site.metrics, "failures_total", reason="out_of_time") == 1)
    assert list_attempts(site) == []


async def test_missing_challenger_is_proposed_as_unavailable_from_mid_attempt(scene: Scene) -> None:
    task, site = await scene.open_attempt(attempt_blocks=20)
    scene.artefacts.missing.add(task.input.challenger_cid)
    scene.start(site.performer.perform(task.task_id))
    middle = (attempt_begin(task, Attempt(0)) + attempt_end(task, Attempt(0)) + 1) // 2
    await scene.driver.mine_to(middle - 1)
    assert list_attempts(site) == []
    await scene.driver.mine()
    await until(lambda: len(site.producer.records) == 1)
    assert list_proposals(site)[0].evaluation.code is Code.UNAVAILABLE


async def test_unavailable_is_proposed_at_once_when_the_challenger_fetch_fails_late(scene: Scene) -> None:
    """A file that is served slowly takes minutes to time out."""
    task, site = await scene.open_attempt(attempt_blocks=20)
    cid, ended = task.input.challenger_cid, asyncio.Event()
    scene.artefacts.missing.add(cid)
    scene.artefacts.searching[cid] = ended
    scene.start(site.performer.perform(task.task_id))
    await until(lambda: cid in scene.artefacts.measured)
    await scene.driver.mine_to(attempt_end(task, Attempt(0)) - 1)
    ended.set()
    await until(lambda: len(site.producer.records) == 1)
    assert list_proposals(site)[0].evaluation.code is Code.UNAVAILABLE


async def test_challenger_that_disappears_before_pinning_is_not_proposed(scene: Scene) -> None:
    """If a contributor serves the model only to the performer, attesters need the performer's copy to check it."""
    task, site = await scene.open_attempt(attempt_blocks=20)
    scene.evaluator.on_evaluated = lambda: scene.artefacts.missing.add(task.input.challenger_cid)
    scene.start(site.performer.perform(task.task_id))
    await let_others_run()
    assert site.producer.records == []
    assert count(site.metrics, "failures_total", reason="unavailable") == 1


async def test_invalid_owner_artefact_is_proposed_even_if_it_cannot_be_pinned(scene: Scene) -> None:
    task = await scene.open_task()
    task = scene.chain.put_task(change_input(task, evaluator_cid=Cid("bafkno-such-thing")))
    await scene.mine_to_seed(task)
    site = scene.find_site(task)
    scene.start(site.performer.perform(task.task_id))
    await let_others_run()
    assert count(site.metrics, "evaluations_total", code="EVALUATOR_FAILED", reason="bad_cid") == 1


# ---- chain events


async def test_irrelevant_chain_event_is_ignored(scene: Scene) -> None:
    site = scene.open_site(KEYS[0])
    assert await within(site.performer.on_chain_event(deliver(event_of(ProjectClosed(ProjectId(9)))))) == ()


async def test_retracted_task_opening_is_counted_with_its_reason(scene: Scene) -> None:
    task = await scene.open_task()
    site = scene.open_site(KEYS[0])
    record = event_of(opening_of(task), is_retracted=True)
    assert await within(site.performer.on_chain_event(deliver(record))) == ()
    assert count(site.metrics, "failures_total", reason="retracted") == 1


async def test_malformed_chain_event_is_rejected(scene: Scene) -> None:
    record = replace(event_of(ProjectClosed(ProjectId(9))), value=b"\xff\xff")
    with pytest.raises(Invalid):
        await within(scene.open_site(KEYS[0]).performer.on_chain_event(deliver(record)))


# ---- sweep


async def test_sweep_resumes_after_an_rpc_outage(scene: Scene) -> None:
    _, site = await scene.open_attempt()
    scene.chain.is_reachable = False
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    await let_others_run()
    assert not count(site.metrics, "failures_total", reason="rpc_unreachable")  # no attempt was missed
    scene.chain.is_reachable = True
    await until(lambda: len(site.producer.records) == 1)


async def test_unreadable_task_does_not_block_the_others(scene: Scene) -> None:
    tasks = [await scene.open_task(number=number) for number in (1, 2)]
    await scene.mine_to_seed(tasks[1])
    site = scene.find_site(tasks[1])
    scene.chain.unreadable.add(tasks[0].task_id)
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    await until(lambda: tasks[1].task_id in {record.key for record in site.producer.records})
    assert count(site.metrics, "failures_total", reason="rpc_error") > 0


async def test_tasks_of_an_unknown_market_are_not_retried_and_hide_no_older_task(scene: Scene) -> None:
    old, site = await scene.open_attempt()
    for number in range(MAX_NEW_TASKS):
        new = replace(old, task_id=TaskId(number.to_bytes(32, "big")), project_id=ProjectId(PROJECTS_OF_MARKET + 1))
        scene.chain.put_task(new)
    assert await site.performer.on_chain_event(deliver(event_of(opening_of(new)))) == ()
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    await until(lambda: len(site.producer.records) == 1)


async def test_stopped_sweep_waits_for_everything_it_started(scene: Scene) -> None:
    await scene.open_task()
    site, stop = scene.open_site(KEYS[0]), asyncio.Event()

    async def stop_later() -> None:
        await until(lambda: count(site.metrics, "followed_tasks") == 1)
        stop.set()

    scene.start(stop_later())
    async with asyncio.timeout(DEADLINE_S):
        await site.performer.sweep(stop, every_seconds=0)
    assert count(site.metrics, "followed_tasks") == 0


async def test_unexpected_error_in_a_task_propagates_to_the_service(scene: Scene) -> None:
    def fail() -> None:
        raise ZeroDivisionError

    _, site = await scene.open_attempt()
    scene.evaluator.on_evaluated = fail
    with pytest.raises(ZeroDivisionError):
        await within(site.performer.sweep(asyncio.Event(), every_seconds=0))


async def test_each_task_is_evaluated_by_the_replica_assigned_to_its_project(scene: Scene) -> None:
    first = await scene.open_task(max_attempts=1)
    tasks = [
        scene.chain.put_task(replace(first, task_id=TaskId(bytes([number]) * 32), project_id=ProjectId(number)))
        for number in range(1, 9)
    ]
    await scene.mine_to_seed(first)
    halves = (lambda project_id: project_id % 2 == 0, lambda project_id: project_id % 2 == 1)
    replicas = [scene.open_site(keys, owns=owns) for keys in KEYS for owns in halves]
    for site in replicas:
        scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
        for task in tasks:  # a requeued record may be retried on another replica
            scene.start(site.performer.on_chain_event(deliver(event_of(opening_of(task)))))
    await until(lambda: sum(len(site.producer.records) for site in replicas) >= len(tasks) + 1)
    await scene.driver.mine(2)
    proposed = [proposal.evaluation.task_id for site in replicas for proposal in list_proposals(site)]
    assert sorted(proposed) == sorted(task.task_id for task in [first, *tasks])


def put_foreign_tasks(scene: Scene, task: Task, count: int, *, fee: Wei = FEE, owners: int = 1) -> list[Task]:
    """Open `count` copies of `task`, each in its own project, spread over `owners` other accounts."""
    project = replace(build_stored_project(), token=COIN, fee=fee)
    tasks = []
    for number in range(1_000, 1_000 + count):
        scene.chain.projects[ProjectId(number)] = replace(project, owner=Address(bytes([100 + number % owners]) * 20))
        changed = replace(task, task_id=TaskId(number.to_bytes(32, "big")), project_id=ProjectId(number))
        tasks.append(scene.chain.put_task(changed))
    return tasks


async def test_owner_over_its_task_quota_does_not_block_other_owners(scene: Scene) -> None:
    """The limit also applies to tasks that arrive on the bus, since untrusted users can open any number."""
    first = await scene.open_task(number=1)
    tasks = put_foreign_tasks(scene, first, MAX_FOLLOWED_OF_OWNER + 40)
    scene.chain.close_task(first.task_id)
    site = scene.open_site(KEYS[0])
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    for task in reversed(tasks[-30:]):
        scene.start(site.performer.on_chain_event(deliver(event_of(opening_of(task)))))
    await until(lambda: count(site.metrics, "followed_tasks") >= MAX_FOLLOWED_OF_OWNER)
    await let_others_run()
    assert count(site.metrics, "followed_tasks") == MAX_FOLLOWED_OF_OWNER

    await scene.open_task(number=2)
    await until(lambda: count(site.metrics, "followed_tasks") == MAX_FOLLOWED_OF_OWNER + 1)


async def test_higher_paying_task_is_evaluated_when_many_accounts_fill_all_slots(scene: Scene) -> None:
    floors = FeeFloors({COIN: Wei(1)})
    scene.pay(COIN, Wei(FEE + 1))
    honest, site = await scene.open_attempt(floors=floors, places=Places(limit=3, share=1))
    for task in put_foreign_tasks(scene, honest, 3, owners=3):
        scene.start(site.performer.perform(task.task_id))
    await until(lambda: count(site.metrics, "followed_tasks") == 3)
    scene.start(site.performer.perform(honest.task_id))
    await until(lambda: honest.task_id in {one.evaluation.task_id for one in list_proposals(site)})
    assert count(site.metrics, "followed_tasks") == 3


async def test_tasks_with_withheld_files_lose_their_slots_to_others(scene: Scene) -> None:
    """A task with withheld files loses its slot despite a higher fee, because it can never pay that fee."""
    scene.pay(COIN, FEE)
    honest, site = await scene.open_attempt(floors=FeeFloors({COIN: Wei(1)}), places=Places(limit=1, share=1))
    performer = scene.chain.get_performer(honest, 0)
    others = put_foreign_tasks(scene, honest, 9, fee=Wei(2 * FEE))
    withheld = next(task for task in others if scene.chain.get_performer(task, 0) == performer)
    nowhere = compute_cid(b"nowhere")
    scene.artefacts.unanswered.add(nowhere)
    scene.chain.put_task(change_input(withheld, architecture_cid=nowhere))
    scene.start(site.performer.perform(withheld.task_id))
    await until(lambda: count(site.metrics, "failures_total", reason="unavailable") > 0)
    scene.start(site.performer.perform(honest.task_id))
    await until(lambda: [one.evaluation.task_id for one in list_proposals(site)] == [honest.task_id])


async def test_underpaying_tasks_take_no_slot_and_are_reported_once(scene: Scene) -> None:
    task = await scene.open_task()
    scene.pay(COIN, FEE)
    put_foreign_tasks(scene, task, 20, fee=Wei(FEE - 1))
    site = scene.open_site(KEYS[0], FeeFloors({COIN: FEE}))
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    await until(lambda: count(site.metrics, "failures_total", reason="low_fee") == 20)
    await scene.driver.mine(5)
    assert count(site.metrics, "followed_tasks") == 1
    assert count(site.metrics, "failures_total", reason="low_fee") == 20


async def test_skipped_task_is_picked_up_when_a_reorg_raises_its_fee(scene: Scene) -> None:
    scene.pay(COIN, Wei(FEE - 1))
    await scene.open_task()
    site = scene.open_site(KEYS[0], FeeFloors({COIN: FEE}))
    scene.start(site.performer.sweep(asyncio.Event(), every_seconds=0))
    await until(lambda: count(site.metrics, "failures_total", reason="low_fee") == 1)
    scene.pay(COIN, FEE)
    await scene.driver.reorganise(1, mined=2)
    await until(lambda: count(site.metrics, "followed_tasks") == 1)


async def test_idle_tasks_are_not_reread_at_every_block(scene: Scene) -> None:
    first = await scene.open_task(attempt_blocks=100)
    site = scene.open_site(KEYS[0])
    for task in put_foreign_tasks(scene, first, 50):
        scene.start(site.performer.perform(task.task_id))
    await scene.mine_to_seed(first)
    await scene.driver.mine(2)
    before = scene.chain.task_reads
    await scene.driver.mine(20)
    assert scene.chain.task_reads == before


async def test_record_is_acknowledged_while_its_open_task_is_still_tracked(scene: Scene) -> None:
    """Otherwise open tasks would use up the limit on in-flight records and block all later records."""
    task, site = await scene.open_attempt()
    assert await within(site.performer.on_chain_event(deliver(event_of(opening_of(task))))) == ()
    await until(lambda: len(site.producer.records) == 1)


async def test_record_is_requeued_if_the_rpc_node_does_not_know_the_task_yet(scene: Scene) -> None:
    task = await scene.open_task()
    scene.chain.remove_task(task.task_id)
    with pytest.raises(Retry, match="unknown_task"):
        await within(scene.open_site(KEYS[0]).performer.on_chain_event(deliver(event_of(opening_of(task)))))
