"""Tests that the assessor blames failures on the right party and gives performers and attesters the same bytes."""

import asyncio
import json
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.chain.fake import FakeChain, open_task
from tests.kit.scoring.adapters import freeze
from tests.kit.scoring.artefacts import SQUARE, data_evaluator
from tests.kit.scoring.fake_models import BROKEN_MODEL, Artefacts, ArtefactStore, ModelEvaluator, make_model
from tests.kit.scoring.holdout import large_evaluator
from tests.kit.scoring.open_models import open_architecture
from tests.kit.signing.operators import make_keys, seal_operators
from tests.kit.simulated_time import START_S, simulate
from tests.kit.waiting import let_others_run
from zarathustra.core.digests import input_hash
from zarathustra.core.errors import Retry
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Cid, ProjectId, Seed
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES
from zarathustra.formats.parameters import compute_max_bytes
from zarathustra.operator.assessment import MAX_HELD_BYTES, Assessment, Assessor
from zarathustra.operator.priority import use_priority
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.loop_clock import get_time
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult, Priority

SEED = Seed(b"\x05" * 32)
OPERATORS = seal_operators(make_keys(0))
OWNERS = ("architecture_cid", "evaluator_cid", "champion_cid")
MAX_ROUNDS = 128  # the contract's limit
WITH_FILES = Artefacts(architecture=freeze(SQUARE, b"base", "h"), evaluator=data_evaluator(b"rows"))


class LateStore(ArtefactStore):
    """Store that serves a missing file from the second request on, as a contributor's own node might."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        try:
            return await super().fetch_block(block_id)
        finally:
            self.missing.discard(block_id.cid)


class SlowStore(ArtefactStore):
    """Store that holds back the files in `slow` until `goes_on` is set."""

    def __init__(self, store: MemoryStore) -> None:
        super().__init__(store)
        self.slow = set[str]()
        self.goes_on = asyncio.Event()

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        if cid in self.slow:
            await self.goes_on.wait()
        return await super().prepare(cid, max_bytes=max_bytes)


class Scene:
    """A store with one task's artefacts, a fake evaluator and an assessor."""

    def __init__(self, store: type[ArtefactStore] = ArtefactStore) -> None:
        self.files = MemoryStore()
        self.artefacts = store(self.files)
        self.evaluator = ModelEvaluator()
        self.assessor = Assessor(self.artefacts, self.evaluator.evaluate, busy_seconds=0)

    async def open(self, artefacts: Artefacts | None = None) -> Task:
        return await open_task(FakeChain(OPERATORS), self.files, artefacts)

    async def assess(self, task: Task, *, gives_up: bool = False) -> Assessment:
        return await self.assessor.assess(task, SEED, gives_up_on_challenger=gives_up)


@pytest.fixture
def scene() -> Scene:
    return Scene()


def lose(scene: Scene, task: Task, name: str) -> None:
    scene.artefacts.missing.add(getattr(task.input, name))


def spoil(task: Task, name: str) -> Task:
    """Return a copy of the task with a permanently invalid CID for the named artefact."""
    changes: dict[str, Any] = {name: Cid("bafkno-such-thing")}
    return replace(task, input=replace(task.input, **changes))


async def test_better_challenger_is_valid_and_has_its_gain_reported(scene: Scene) -> None:
    task = await scene.open()
    assessment = await scene.assess(task)
    scores = assessment.scores
    assert (scores.code, assessment.reason) == (Code.VALID, None)
    assert scores.challenger_score - scores.champion_score == 400_000
    assert scores.gain_lower_bound == 400_000  # the gain is the same in every round


async def test_evaluator_receives_the_task_files_and_seed(scene: Scene) -> None:
    task = await scene.open()
    await scene.assess(task)
    (request,) = scene.evaluator.requests
    files = Artefacts()
    assert (request.architecture, request.evaluator) == (files.architecture, files.evaluator)
    assert (request.champion, request.challenger) == (files.champion, files.challenger)
    assert (request.seed, request.rounds) == (SEED, task.input.rounds)
    assert request.input_hash == input_hash(task.input_root, SEED)


async def test_timed_out_evaluation_is_not_run_again_for_the_same_task(scene: Scene) -> None:
    task = await scene.open()

    def run_out_of_time() -> None:
        raise Retry(Reason.TIMEOUT, "test")

    scene.evaluator.on_evaluated = run_out_of_time
    for _ in range(3):
        with pytest.raises(Retry, match=r"^timeout:"):
            await scene.assess(task)
    assert len(scene.evaluator.requests) == 1
    assert len(scene.artefacts.fetched) == 6  # the two small files are also read for size limits


# ---- the owner's artefacts


@pytest.mark.parametrize("name", OWNERS)
@pytest.mark.parametrize("gives_up", [False, True])
async def test_permanently_invalid_owner_artefact_gives_evaluator_failed(name: str, gives_up: bool) -> None:
    scene = Scene()
    task = spoil(await scene.open(), name)
    assessment = await scene.assess(task, gives_up=gives_up)
    assert (assessment.scores.code, assessment.reason) == (Code.EVALUATOR_FAILED, Reason.BAD_CID)
    assert scene.evaluator.requests == []


@pytest.mark.parametrize("name", OWNERS)
@pytest.mark.parametrize("gives_up", [False, True])
async def test_unavailable_owner_artefact_is_always_retried(name: str, gives_up: bool) -> None:
    """This must never become a verdict, or an owner could suspend the project by hiding the champion."""
    scene = Scene()
    task = await scene.open()
    lose(scene, task, name)
    with pytest.raises(Retry, match=r"^unavailable:"):
        await scene.assess(task, gives_up=gives_up)


@pytest.mark.parametrize(
    "artefacts",
    [
        Artefacts(architecture=bytes(MAX_ARCHITECTURE_BYTES + 1)),
        Artefacts(evaluator=bytes(MAX_EVALUATOR_BYTES + 1)),
    ],
    ids=["architecture", "evaluator"],
)
async def test_oversized_owner_file_is_blamed_on_the_owner(scene: Scene, artefacts: Artefacts) -> None:
    assessment = await scene.assess(await scene.open(artefacts))
    assert (assessment.scores.code, assessment.reason) == (Code.EVALUATOR_FAILED, Reason.OVERSIZE)


async def test_referenced_base_and_data_set_are_fetched_once_and_evaluated(scene: Scene) -> None:
    cids = await scene.files.add(b"base"), await scene.files.add(b"rows")
    task = await scene.open(WITH_FILES)
    assessments = [await scene.assess(task) for _ in range(2)]
    assert [(request.base, request.data) for request in scene.evaluator.requests] == [(b"base", b"rows")] * 2
    assert [one.named_cids for one in assessments] == [cids] * 2
    assert [scene.artefacts.fetched.count(cid) for cid in cids] == [1, 1]


@pytest.mark.parametrize(
    ("architecture", "is_hidden", "limit"),
    [(SQUARE, True, 100 << 20), (SQUARE, False, MAX_DATA_BYTES), (open_architecture(), True, MAX_DATA_BYTES)],
    ids=["test set", "training file", "no room beside the model"],
)
async def test_declared_size_limits_the_test_set(
    scene: Scene, architecture: bytes, is_hidden: bool, limit: int
) -> None:
    cid = await scene.files.add(b"rows")
    evaluator = large_evaluator(100 << 20, data={"cid": cid})
    task = await scene.open(Artefacts(architecture=architecture, evaluator=evaluator))
    task = replace(task, input=replace(task.input, data=parse_cid(cid).digest)) if is_hidden else task
    assert (await scene.assess(task)).max_bytes[cid] == limit


async def test_gate_data_replaces_the_evaluator_data_set(scene: Scene) -> None:
    shown, hidden = await scene.files.add(b"rows"), await scene.files.add(b"hidden rows")
    task = await scene.open(Artefacts(evaluator=data_evaluator(b"rows")))
    gated = replace(task, input=replace(task.input, data=parse_cid(hidden).digest), input_root=bytes(32))
    assessments = [await scene.assess(one) for one in (task, gated)]
    assert [request.data for request in scene.evaluator.requests] == [b"rows", b"hidden rows"]
    assert [one.named_cids for one in assessments] == [(shown,), (hidden,)]


async def test_gate_data_is_ignored_if_the_evaluator_has_no_data_set(scene: Scene) -> None:
    task = await scene.open()
    assessment = await scene.assess(replace(task, input=replace(task.input, data=b"\x01" * 32)))
    assert assessment.scores.code is Code.VALID


@pytest.mark.parametrize("served", [b"base", b"rows"])
async def test_unavailable_base_or_data_set_is_always_retried(served: bytes, scene: Scene) -> None:
    await scene.files.add(served)
    with pytest.raises(Retry, match=r"^unavailable:"):
        await scene.assess(await scene.open(WITH_FILES), gives_up=True)


async def test_permanently_unfetchable_data_set_gives_evaluator_failed(scene: Scene) -> None:
    raw = data_evaluator(b"rows", data={"cid": "bafkno-such-thing", "rows": 5})
    assessment = await scene.assess(await scene.open(Artefacts(evaluator=raw)))
    assert (assessment.scores.code, assessment.reason) == (Code.EVALUATOR_FAILED, Reason.BAD_CID)


# ---- the contributor's artefact


async def test_broken_challenger_is_invalid_unless_the_champion_is_broken_too(scene: Scene) -> None:
    spoiled = spoil(await scene.open(), "challenger_cid")
    assessment = await scene.assess(spoiled)
    assert (assessment.scores.code, assessment.reason) == (Code.INVALID, Reason.BAD_CID)
    assert (await scene.assess(spoil(spoiled, "champion_cid"))).scores.code is Code.EVALUATOR_FAILED


@pytest.mark.parametrize(
    ("names", "code"),
    [
        (["challenger"], Code.INVALID),
        (["champion"], Code.EVALUATOR_FAILED),
        (["champion", "challenger"], Code.EVALUATOR_FAILED),
    ],
    ids=["challenger", "champion", "both"],
)
async def test_model_that_fails_to_load_is_blamed_on_its_publisher(scene: Scene, names: list[str], code: Code) -> None:
    assessment = await scene.assess(await scene.open(Artefacts(**dict.fromkeys(names, BROKEN_MODEL))))
    assert (assessment.scores.code, assessment.reason) == (code, Reason.BAD_HEADER)
    assert assessment.scores.champion_score == 0  # operators must agree on the code only


async def test_oversized_challenger_is_invalid_and_not_fetched() -> None:
    """Otherwise a few large junk files could keep an operator busy."""
    scene = Scene()
    limit = compute_max_bytes(parse_architecture(SQUARE).tensors)
    for size, code in ((limit, Code.VALID), (limit + 1, Code.INVALID)):
        challenger = b"model of quality" + b"900000".rjust(size - 16)
        task = await scene.open(Artefacts(architecture=SQUARE, challenger=challenger))
        assert (await scene.assess(task)).scores.code is code
    assert len(scene.evaluator.requests) == 1


async def test_project_with_many_long_tasks_does_not_starve_another() -> None:
    scene = Scene()
    order, is_over = [], asyncio.Event()

    async def evaluate(request: EvaluateRequest) -> EvaluateResult:
        order.append(request.challenger)
        await is_over.wait()
        return await scene.evaluator.evaluate(request)

    scene.assessor = Assessor(scene.artefacts, evaluate)
    tasks = [await scene.open(Artefacts(challenger=make_model(number))) for number in range(5)]
    tasks[4] = replace(tasks[4], project_id=ProjectId(2))
    assessing = []
    for task in tasks:
        assessing.append(asyncio.create_task(scene.assess(task)))
        await let_others_run()
    is_over.set()
    await asyncio.gather(*assessing)
    assert order == [make_model(number) for number in (0, 4, 1, 2, 3)]


async def test_background_work_uses_few_slots_and_never_blocks_a_proposal(scene: Scene) -> None:
    scene.assessor = Assessor(scene.artefacts, scene.evaluator.evaluate, count_workers=lambda: 2)
    gate = scene.evaluator.gate = asyncio.Event()
    task, assessing = await scene.open(), []
    for priority in [*[Priority.LOW, Priority.EARLY] * 3, Priority.PROPOSAL]:
        with use_priority(priority):
            assessing.append(asyncio.create_task(scene.assess(task)))
    await let_others_run()
    assert sorted(scene.evaluator.waiting) == [Priority.PROPOSAL, Priority.EARLY, Priority.EARLY, Priority.LOW]
    gate.set()
    await asyncio.gather(*assessing)


async def test_memory_is_reserved_twice_for_an_identical_champion_and_challenger(scene: Scene) -> None:
    """Otherwise baseline tasks, which anyone can open, could use twice the memory reserved for models."""
    rooms = []

    async def evaluate(request: EvaluateRequest) -> EvaluateResult:
        files = request.architecture, request.evaluator, request.champion, request.challenger
        rooms.append((assessor._memory.held, sum(map(len, files))))
        return await scene.evaluator.evaluate(request)

    assessor = Assessor(scene.artefacts, evaluate)
    await assessor.assess(
        await scene.open(Artefacts(challenger=Artefacts().champion)), SEED, gives_up_on_challenger=False
    )
    assert rooms[0][0] == rooms[0][1]


async def test_slow_downloads_do_not_block_other_evaluations() -> None:
    scene = Scene(SlowStore)
    slow, quick = [await scene.open(Artefacts(challenger=make_model(number))) for number in (1, 2)]
    scene.artefacts.slow.add(slow.input.challenger_cid)
    waiting = asyncio.create_task(scene.assess(slow))
    await let_others_run()
    assert (await scene.assess(quick)).scores.code is Code.VALID
    assert not waiting.done()
    scene.artefacts.goes_on.set()
    assert (await waiting).scores.code is Code.VALID


async def test_challenger_still_missing_at_the_deadline_is_unavailable(scene: Scene) -> None:
    task = await scene.open()
    lose(scene, task, "challenger_cid")
    assessment = await scene.assess(task, gives_up=True)
    assert (assessment.scores.code, assessment.reason) == (Code.UNAVAILABLE, Reason.UNAVAILABLE)
    assert scene.evaluator.requests == []


async def test_own_endpoint_outage_is_retried_even_past_the_deadline(scene: Scene) -> None:
    """Our outage is not the contributor's fault. UNAVAILABLE requires a "not found" from every endpoint."""
    task = await scene.open()
    scene.artefacts.unanswered.add(task.input.challenger_cid)
    with pytest.raises(Retry, match=r"^unavailable:"):
        await scene.assess(task, gives_up=True)
    assert scene.artefacts.fetched == [task.input.architecture_cid, task.input.evaluator_cid]  # no model was downloaded


class Fading(ArtefactStore):
    """Store that serves single blocks, but becomes unreachable when a whole file is fetched."""

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        self.is_reachable = cid not in self.unanswered
        return await super().fetch(cid, max_bytes=max_bytes)

    async def fetch_block(self, block_id: BlockId) -> bytes:
        return await self._store.fetch_block(block_id)


async def test_own_endpoint_failure_between_reads_is_retried_even_past_the_deadline() -> None:
    scene = Scene()
    task = await scene.open()
    fading = Fading(scene.files)
    fading.unanswered.add(task.input.challenger_cid)
    with pytest.raises(Retry, match=r"^unavailable:"):
        await Assessor(fading, scene.evaluator.evaluate).assess(task, SEED, gives_up_on_challenger=True)


@pytest.mark.parametrize("name", ["challenger", "base", "data"])
async def test_file_that_appears_after_the_size_check_waits_for_the_retry(name: str) -> None:
    """Memory is reserved from the measured sizes, so none is reserved for a file that appears later."""
    scene = Scene(LateStore)
    task = await scene.open(WITH_FILES)
    files = {"base": await scene.files.add(b"base"), "data": await scene.files.add(b"rows")}
    late = files.get(name, task.input.challenger_cid)
    scene.artefacts.missing.add(late)
    with pytest.raises(Retry):
        await scene.assess(task)
    assert late not in scene.artefacts.fetched
    assert (await scene.assess(task)).scores.code is Code.VALID


async def test_busy_evaluator_is_retried_even_past_the_deadline(scene: Scene) -> None:
    task = await scene.open()
    scene.evaluator.busy = 3
    assert (await scene.assess(task, gives_up=True)).scores.code is Code.VALID
    assert scene.artefacts.fetched.count(task.input.champion_cid) == 1


@pytest.mark.parametrize(("drawn", "seconds"), [(0.0, 1.0), (1.0, 3.0)])
def test_retries_on_a_busy_evaluator_are_staggered(drawn: float, seconds: float) -> None:
    """Without jitter, all tasks would retry at the same moment and only a few would get a slot."""

    async def play() -> float:
        scene = Scene()
        scene.evaluator.busy = 1
        assessor = Assessor(scene.artefacts, scene.evaluator.evaluate, busy_seconds=2, draw=lambda: drawn)
        started = asyncio.get_running_loop().time()
        await assessor.assess(await scene.open(), SEED, gives_up_on_challenger=False)
        return asyncio.get_running_loop().time() - started

    assert simulate(play()) == pytest.approx(seconds)


# ---- the report


@pytest.mark.parametrize("artefacts", [Artefacts(), Artefacts(challenger=BROKEN_MODEL)], ids=["valid", "invalid"])
async def test_two_operators_produce_identical_bytes(artefacts: Artefacts) -> None:
    performer, attester = Scene(), Scene()
    first = await performer.assess(await performer.open(artefacts))
    second = await attester.assess(await attester.open(artefacts), gives_up=True)
    assert first == second


async def test_report_contains_the_task_input_and_scores(scene: Scene) -> None:
    task = await scene.open()
    assessment = await scene.assess(task)
    report = json.loads(assessment.report)
    assert report["taskId"] == "0x" + task.task_id.hex()
    assert report["inputHash"] == "0x" + input_hash(task.input_root, SEED).hex()
    assert report["gainLowerBound"] == assessment.scores.gain_lower_bound


async def test_waiting_backlog_uses_capacity_that_the_evaluator_reports_later(scene: Scene) -> None:
    workers = 1
    scene.assessor = Assessor(scene.artefacts, scene.evaluator.evaluate, count_workers=lambda: workers)
    gate = scene.evaluator.gate = asyncio.Event()
    task = await scene.open()
    assessing = [asyncio.create_task(scene.assess(task)) for _ in range(5)]
    await let_others_run()
    workers = 3
    gate.set()
    gate.clear()
    await let_others_run()
    assert len(scene.evaluator.waiting) == 3
    gate.set()
    await asyncio.gather(*assessing)


@pytest.mark.parametrize("priority", [Priority.PROPOSAL, Priority.EARLY])
def test_small_task_and_waiting_large_ones_do_not_delay_each_other(priority: Priority) -> None:
    class InflatingStore(ArtefactStore):
        async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
            size = await super().prepare(cid, max_bytes=max_bytes)
            return MAX_HELD_BYTES if cid == compute_cid(large_model) else size

    async def play() -> None:
        async def evaluate(request: EvaluateRequest) -> EvaluateResult:
            is_large = request.challenger == large_model
            starts["large" if is_large else "small"].append(round(get_time() - START_S))
            await asyncio.sleep(100 if is_large else 1_000)
            return await scene.evaluator.evaluate(request)

        scene = Scene(InflatingStore)
        scene.assessor = Assessor(scene.artefacts, evaluate, count_workers=lambda: 3)
        large, small = await scene.open(Artefacts(challenger=large_model)), await scene.open()
        with use_priority(priority):
            backlog = asyncio.gather(*(scene.assess(large) for _ in range(4)))
            await asyncio.sleep(1)
            await asyncio.gather(backlog, scene.assess(small))

    large_model = make_model(123)
    starts: dict[str, list[int]] = {"large": [], "small": []}
    simulate(play())
    assert starts == {"large": [0, 100, 200, 300], "small": [1]}
