"""Tests when an operator scores the baseline for the cumulative reward, and that it never blames a model for it."""

import json
from dataclasses import replace

import pytest

from tests.kit.chain.fake import FakeChain, open_task
from tests.kit.scoring.fake_models import BROKEN_MODEL, Artefacts, ArtefactStore, ModelEvaluator, make_model
from tests.kit.scoring.goal_projects import goal_evaluator
from tests.kit.signing.operators import make_keys, seal_operators
from zarathustra.core.digests import TaskRewards
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Micro, Seed, Wei
from zarathustra.formats.report import read_evaluation
from zarathustra.operator.assessment import Assessment, Assessor, is_withheld
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

BASELINE = make_model(400_000)
WIN = Artefacts(evaluator=goal_evaluator(), champion=make_model(500_000), challenger=make_model(510_000))
MISS = replace(WIN, challenger=make_model(500_500))
RATE = Wei(1_000)


class Scene:
    """An assessor, and a project whose champion has a progress of 100,000, of which 60,000 are paid."""

    def __init__(self) -> None:
        self.files = MemoryStore()
        self.artefacts, self.evaluator = ArtefactStore(self.files), ModelEvaluator()
        self.baseline_error: Reason | None = None

    async def _evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        if request.champion == BASELINE and self.baseline_error:
            raise Retry(self.baseline_error, "the baseline was not scored")
        return await self.evaluator.evaluate(request)

    async def open(self, artefacts: Artefacts, *, baseline: bytes = BASELINE, paid_gain: int = 60_000) -> Task:
        task = await open_task(FakeChain(seal_operators(make_keys(0))), self.files, artefacts)
        rewards = TaskRewards(await self.files.add(baseline), Wei(RATE * paid_gain), RATE, Micro(1_000))
        return replace(task, input=replace(task.input, rounds=32, rewards=rewards))

    async def assess(self, task: Task) -> Assessment:
        assessor = Assessor(self.artefacts, self._evaluate)
        return await assessor.assess(task, Seed(b"\x05" * 32), gives_up_on_challenger=True)


@pytest.fixture
def scene() -> Scene:
    return Scene()


async def test_win_is_paid_for_unpaid_progress_on_the_same_seed(scene: Scene) -> None:
    found = await scene.assess(await scene.open(WIN, paid_gain=98_000))
    assert found.scores.gain_lower_bound == pytest.approx(12_000, abs=1)
    assert read_evaluation(found.report).gain_lower_bound == found.scores.gain_lower_bound
    first, second = scene.evaluator.requests
    assert second == replace(first, champion=BASELINE, challenger=BASELINE, k=0)


@pytest.mark.parametrize(
    ("artefacts", "paid_gain", "gain"),
    [(MISS, 60_000, 500), (WIN, 0, 10_000), (replace(WIN, evaluator=Artefacts().evaluator), 60_000, 10_000)],
    ids=["a miss", "the first win", "no goal"],
)
async def test_other_tasks_score_two_models(scene: Scene, artefacts: Artefacts, paid_gain: int, gain: int) -> None:
    found = await scene.assess(await scene.open(artefacts, paid_gain=paid_gain))
    assert found.scores.gain_lower_bound == pytest.approx(gain, abs=1)
    assert len(scene.evaluator.requests) == 1


async def test_earlier_market_pays_the_gain_over_the_champion(scene: Scene) -> None:
    task = await scene.open(WIN)
    found = await scene.assess(replace(task, input=replace(task.input, rewards=None)))
    assert found.scores.gain_lower_bound == pytest.approx(10_000, abs=1)


@pytest.mark.parametrize("baseline", [BROKEN_MODEL, bytes(1 << 20)], ids=["failing", "oversized"])
async def test_win_stands_if_the_baseline_fails(scene: Scene, baseline: bytes) -> None:
    found = await scene.assess(await scene.open(WIN, baseline=baseline))
    assert (found.scores.code, found.reason) == (Code.VALID, None)
    assert json.loads(found.report)["baselineFailed"]
    assert found.scores.gain_lower_bound == pytest.approx(10_000, abs=1)


@pytest.mark.parametrize("reason", [Reason.TIMEOUT, Reason.MEMORY, Reason.CRASH])
async def test_win_stands_if_the_baseline_exceeds_the_machines_limits(scene: Scene, reason: Reason) -> None:
    scene.baseline_error = reason
    found = await scene.assess(await scene.open(WIN))
    assert json.loads(found.report)["baselineFailed"]
    assert found.scores.gain_lower_bound == pytest.approx(10_000, abs=1)


async def test_outage_during_the_baselines_run_does_not_lower_the_reward(scene: Scene) -> None:
    scene.baseline_error = Reason.EVALUATOR_UNREACHABLE
    with pytest.raises(Retry):
        await scene.assess(await scene.open(WIN))


@pytest.mark.parametrize("artefacts", [WIN, MISS])
async def test_missing_baseline_gives_no_verdict_that_costs_a_fee(scene: Scene, artefacts: Artefacts) -> None:
    task = await scene.open(artefacts)
    scene.artefacts.missing.add(compute_cid(BASELINE))
    with pytest.raises(Retry) as raised:
        await scene.assess(task)
    assert not is_withheld(task, raised.value)


async def test_baseline_is_among_the_files_to_pin(scene: Scene) -> None:
    found = await scene.assess(await scene.open(MISS))
    assert found.named_cids == (compute_cid(BASELINE),)
    assert compute_cid(BASELINE) in found.max_bytes
