"""Tests the validator's votes on a competition's check and claims."""

import asyncio

import pytest

from tests.kit.scoring.artefacts import data_evaluator
from tests.kit.scoring.fake_models import Artefacts
from tests.kit.validator import Scene
from tests.kit.waiting import within
from tests.unit.services.validator.test_validator import abstain_at_the_end, scene
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Retry
from zarathustra.core.messages import Abstained
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task, attempt_begin
from zarathustra.core.types import Attempt
from zarathustra.store.unixfs import compute_cid

__all__ = ["scene"]

TEST_SET = b"hidden rows"
LATE = 2  # the first attempt in the second half of the task


async def open_task(scene: Scene, kind: TaskKind) -> Task:
    await scene.files.add(TEST_SET)
    artefacts = Artefacts(evaluator=data_evaluator(TEST_SET))
    return await scene.open_task(artefacts, attempt_blocks=6, max_attempts=4, is_in_competition=True, kind=kind)


@pytest.mark.parametrize("kind", list(TaskKind))
async def test_unavailable_in_the_first_half_of_the_task_gets_no_vote(scene: Scene, kind: TaskKind) -> None:
    """The file may still arrive, but the performer may be right, so the proposal is not rejected either."""
    task, site = await open_task(scene, kind), scene.open_site()
    site.artefacts.missing.add(task.input.challenger_cid)

    await abstain_at_the_end(scene, site, task, await scene.propose(task, code=Code.UNAVAILABLE), attempt=1)


@pytest.mark.parametrize(("kind", "is_test_set"), [(TaskKind.CHECK, True), (TaskKind.CLAIM, False)])
async def test_unavailable_in_the_second_half_is_approved_for_the_file_that_is_judged(
    scene: Scene, kind: TaskKind, is_test_set: bool
) -> None:
    task, site = await open_task(scene, kind), scene.open_site()
    site.artefacts.missing.add(compute_cid(TEST_SET) if is_test_set else task.input.challenger_cid)
    await scene.driver.mine_to(attempt_begin(task, Attempt(LATE)) + 3)

    assert (await within(scene.start(site, await scene.propose(task, attempt=LATE, code=Code.UNAVAILABLE)))).approved


async def test_claim_is_not_unavailable_because_the_test_set_is(scene: Scene) -> None:
    task, site = await open_task(scene, TaskKind.CLAIM), scene.open_site()
    site.artefacts.missing.add(compute_cid(TEST_SET))
    await scene.driver.mine_to(attempt_begin(task, Attempt(LATE)) + 3)
    record = await scene.propose(task, attempt=LATE, code=Code.UNAVAILABLE)

    await abstain_at_the_end(scene, site, task, record, attempt=LATE + 1)


@pytest.mark.parametrize(("kind", "is_pinned"), [(TaskKind.CHECK, True), (TaskKind.CLAIM, False)])
async def test_validator_that_approves_a_check_keeps_the_owners_files(
    scene: Scene, kind: TaskKind, is_pinned: bool
) -> None:
    task, site = await open_task(scene, kind), scene.open_site()

    assert (await scene.vote(site, await scene.propose(task))).approved
    files = compute_cid(TEST_SET), task.input.architecture_cid, task.input.evaluator_cid, task.input.champion_cid
    assert {site.node.is_pinned(cid) for cid in files} == {is_pinned}


async def test_validator_that_cannot_pin_the_test_set_does_not_sign_the_check(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    refused = asyncio.Event()

    async def refuse(_length: int, *, is_pinned: bool) -> None:
        refused.set()
        raise Retry(Reason.STORE_FULL, "node has no room")

    task, site = await open_task(scene, TaskKind.CHECK), scene.open_site()
    monkeypatch.setattr(site.node, "validate_room", refuse)
    handling = scene.start(site, await scene.propose(task))

    await within(refused.wait())
    await scene.driver.mine_to(attempt_begin(task, Attempt(1)))
    assert isinstance(await within(handling), Abstained)
