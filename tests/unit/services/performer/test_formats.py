"""Tests that the performer evaluates a new format only if its operator has enabled it."""

from dataclasses import replace
from typing import Any

import pytest

from services.performer.formats import require_enabled
from tests.kit.chain.tasks import build_task
from tests.kit.scoring.artefacts import PINNED_SQUARE, SEED
from tests.kit.scoring.fake_models import Artefacts, ArtefactStore, ModelEvaluator
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.operator.assessment import Assessor
from zarathustra.store.memory import MemoryStore

HIDDEN = Artefacts(evaluator=holdout_evaluator(data={}))


@pytest.fixture
def hidden_is_new(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("zarathustra.formats.opt_in.STANDARD_FORMATS", ())


async def is_evaluated(artefacts: Artefacts, enabled: tuple[str, ...], kind: TaskKind = TaskKind.OTHER) -> bool:
    files, evaluator, task = MemoryStore(), ModelEvaluator(), replace(build_task(), kind=kind)
    cids: dict[str, Any] = {f"{name}_cid": cid for name, cid in (await artefacts.publish(files)).items()}
    task = replace(task, input=replace(task.input, **cids))
    store = ArtefactStore(files)
    assess = require_enabled(Assessor(store, evaluator.evaluate).assess, store, enabled)
    try:
        await assess(task, SEED, gives_up_on_challenger=False)
    except Invalid as error:
        if error.reason is not Reason.NOT_ENABLED:
            raise
    return bool(evaluator.requests)


@pytest.mark.parametrize(
    "artefacts",
    [
        Artefacts(),
        HIDDEN,
        Artefacts(architecture=open_architecture()),
        Artefacts(architecture=PINNED_SQUARE),
        Artefacts(architecture=b'{"engine": "float32-large"}'),
        Artefacts(architecture=b'{"engine": []}'),
        Artefacts(evaluator=b'{"format": "evaluator/11"}'),
        Artefacts(evaluator=b'{"format": "evaluator/nine"}'),  # the evaluation fails, which ends the project
    ],
)
async def test_standard_format_is_evaluated_without_being_listed(artefacts: Artefacts) -> None:
    assert await is_evaluated(artefacts, ("evaluator/12",))


@pytest.mark.usefixtures("hidden_is_new")
async def test_new_format_is_evaluated_only_if_it_is_enabled() -> None:
    assert not await is_evaluated(HIDDEN, ("float32", "evaluator/3"))
    assert await is_evaluated(HIDDEN, ("evaluator/2",))


@pytest.mark.usefixtures("hidden_is_new")
async def test_empty_setting_enables_every_format() -> None:
    assert await is_evaluated(HIDDEN, ())


@pytest.mark.usefixtures("hidden_is_new")
@pytest.mark.parametrize("kind", [TaskKind.CHECK, TaskKind.CLAIM])
async def test_check_and_claim_are_evaluated_in_any_format_that_passed_the_baseline(kind: TaskKind) -> None:
    assert await is_evaluated(HIDDEN, ("evaluator/3",), kind)
