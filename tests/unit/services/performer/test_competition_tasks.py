"""Tests how the performer treats a competition's tasks when files are missing, or an owner or entrant is hostile."""

import asyncio
from dataclasses import replace

import pytest

from services.performer.places import Places
from tests.kit.chain.tasks import change_input
from tests.kit.metrics import count
from tests.kit.scoring.artefacts import data_evaluator
from tests.kit.scoring.fake_models import BROKEN_MODEL, Artefacts
from tests.kit.store.dags import add_oversized_file
from tests.kit.waiting import let_others_run, until
from tests.unit.services.performer.test_performer import COIN, FEE, KEYS, Scene, Site, list_proposals, scene
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Retry
from zarathustra.core.fees import FeeFloors
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Wei
from zarathustra.operator import input_store
from zarathustra.store.unixfs import compute_cid

__all__ = ["scene"]

TEST_SET = b"hidden rows"
WITH_DATA = Artefacts(evaluator=data_evaluator(TEST_SET))
OWNERS_FILES = ("architecture_cid", "evaluator_cid", "champion_cid", "test set")


async def open_task(scene: Scene, kind: TaskKind, artefacts: Artefacts = WITH_DATA) -> Task:
    """Open a competition's task with four attempts of six blocks. OTHER is a claim under the rules of 0.3.0."""
    await scene.files.add(TEST_SET)
    return await scene.open_task(artefacts, attempt_blocks=6, max_attempts=4, is_in_competition=True, kind=kind)


def hide(scene: Scene, task: Task, name: str) -> None:
    scene.artefacts.missing.add(compute_cid(TEST_SET) if name == "test set" else getattr(task.input, name))


def start_all(scene: Scene, task: Task) -> list[Site]:
    sites = [scene.open_site(keys) for keys in KEYS]
    for site in sites:
        scene.start(site.performer.perform(task.task_id))
    return sites


def list_codes(sites: list[Site]) -> list[Code]:
    return [proposal.evaluation.code for site in sites for proposal in list_proposals(site)]


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        (TaskKind.CLAIM, "challenger_cid"),
        (TaskKind.OTHER, "challenger_cid"),
        *((TaskKind.CHECK, name) for name in OWNERS_FILES),
    ],
)
async def test_withheld_file_is_unavailable_only_in_the_second_half_of_the_task(
    scene: Scene, kind: TaskKind, name: str
) -> None:
    task = await open_task(scene, kind)
    hide(scene, task, name)
    sites = start_all(scene, task)

    await scene.driver.mine_to(task.seed_block + 12)
    assert list_codes(sites) == []
    await scene.driver.mine(3)
    await until(lambda: list_codes(sites) == [Code.UNAVAILABLE])


@pytest.mark.parametrize("kind", [TaskKind.CLAIM, TaskKind.OTHER])
async def test_model_that_returns_within_half_a_task_is_scored(scene: Scene, kind: TaskKind) -> None:
    task = await open_task(scene, kind)
    hide(scene, task, "challenger_cid")
    sites = start_all(scene, task)

    await scene.driver.mine_to(task.seed_block + 11)
    scene.artefacts.missing.clear()
    await scene.driver.mine()
    await until(lambda: bool(list_codes(sites)))
    assert set(list_codes(sites)) == {Code.VALID}


@pytest.mark.parametrize("name", OWNERS_FILES)
async def test_claim_gets_no_verdict_while_a_file_of_the_owner_is_missing(scene: Scene, name: str) -> None:
    task = await open_task(scene, TaskKind.CLAIM)
    hide(scene, task, name)
    hide(scene, task, "challenger_cid")
    sites = start_all(scene, task)

    await scene.driver.mine_to(task.deadline)
    assert list_codes(sites) == []
    assert sum(count(site.metrics, "failures_total", reason="unavailable") for site in sites) > 0


async def test_check_gets_no_verdict_while_our_own_store_is_down(scene: Scene) -> None:
    task = await open_task(scene, TaskKind.CHECK)
    scene.artefacts.is_reachable = False
    sites = start_all(scene, task)

    await scene.driver.mine_to(task.deadline)
    assert list_codes(sites) == []


async def test_claim_is_not_blamed_for_a_baseline_that_fails_after_the_check(scene: Scene) -> None:
    task = await open_task(scene, TaskKind.CLAIM, Artefacts(champion=BROKEN_MODEL))
    sites = start_all(scene, task)

    await scene.driver.mine_to(task.seed_block + 4)
    await until(lambda: any(count(site.metrics, "failures_total", reason="bad_evaluator") for site in sites))
    assert list_codes(sites) == []


@pytest.mark.parametrize("kind", list(TaskKind))
async def test_model_that_declares_too_many_bytes_and_withholds_them_is_invalid(scene: Scene, kind: TaskKind) -> None:
    task = await open_task(scene, kind)
    task = scene.chain.put_task(change_input(task, challenger_cid=add_oversized_file(scene.files)))
    sites = start_all(scene, task)

    await scene.mine_to_seed(task)
    await until(lambda: list_codes(sites) == [Code.INVALID])


async def test_oversized_test_set_fails_the_check_although_the_baseline_trickles_in(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the check would expire, and the owner would get the guaranteed prize back."""
    monkeypatch.setattr(input_store, "OPTIONAL_SECONDS", 0.01)
    declared = data_evaluator(TEST_SET).replace(
        compute_cid(TEST_SET).encode(), add_oversized_file(scene.files).encode()
    )
    task = await open_task(scene, TaskKind.CHECK, Artefacts(evaluator=declared))
    await scene.mine_to_seed(task)
    site = scene.find_site(task)
    pin = site.node.pin

    async def stall_on_baseline(cid: str, **limits: object) -> None:
        await (asyncio.Event().wait() if cid == task.input.champion_cid else pin(cid, **limits))

    monkeypatch.setattr(site.node, "pin", stall_on_baseline)
    await scene.let_propose(site, task)
    assert list_codes([site]) == [Code.EVALUATOR_FAILED]


async def test_repeated_check_is_evaluated_like_a_first_task(scene: Scene) -> None:
    """With a higher `k`, the evaluator gives no verdict on a baseline that fails, so a bad test set would be free."""
    task = await open_task(scene, TaskKind.CHECK)
    task = scene.chain.put_task(replace(task, input=replace(task.input, k=3)))
    await scene.mine_to_seed(task)

    await scene.let_propose(scene.find_site(task), task)
    assert [request.k for request in scene.evaluator.requests] == [0]


async def test_check_is_not_proposed_if_the_test_set_cannot_be_pinned(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def refuse(_length: int, *, is_pinned: bool) -> None:
        raise Retry(Reason.STORE_FULL, "node has no room")

    task = await open_task(scene, TaskKind.CHECK)
    await scene.mine_to_seed(task)
    site = scene.find_site(task)
    monkeypatch.setattr(site.node, "validate_room", refuse)
    scene.start(site.performer.perform(task.task_id))

    await until(lambda: count(site.metrics, "failures_total", reason="store_full") == 1)
    assert list_codes([site]) == []


@pytest.mark.parametrize("kind", list(TaskKind))
async def test_idle_projects_of_the_owner_do_not_keep_a_competition_from_its_verdict(
    scene: Scene, kind: TaskKind
) -> None:
    task = await open_task(scene, kind)
    await scene.mine_to_seed(task)
    site = scene.find_site(task, places=Places(limit=1, share=1))
    idle = await scene.open_task(number=2, seed_block=task.deadline, deadline=task.deadline + 10)
    scene.start(site.performer.perform(idle.task_id))
    await until(lambda: count(site.metrics, "followed_tasks") == 1)

    await scene.let_propose(site, task)
    assert list_codes([site]) == [Code.VALID]


@pytest.mark.parametrize(("kind", "proposals"), [(TaskKind.OTHER, 0), (TaskKind.CHECK, 1), (TaskKind.CLAIM, 1)])
async def test_minimum_fee_does_not_apply_to_checks_and_claims(scene: Scene, kind: TaskKind, proposals: int) -> None:
    task = await open_task(scene, kind)
    scene.pay(COIN, FEE)
    await scene.mine_to_seed(task)
    site = scene.find_site(task, floors=FeeFloors({COIN: Wei(FEE + 1)}))
    scene.start(site.performer.perform(task.task_id))

    await until(lambda: count(site.metrics, "failures_total", reason="low_fee") + len(site.producer.records) == 1)
    await let_others_run()
    assert len(site.producer.records) == proposals
