"""Tests that the performer evaluates a new format or engine only if its operator has enabled it."""

from dataclasses import replace
from typing import Any

import pytest

from services.performer.formats import require_enabled
from tests.kit.chain.tasks import build_task
from tests.kit.scoring.artefacts import PINNED_SQUARE, SEED, SQUARE
from tests.kit.scoring.fake_models import Artefacts, ArtefactStore, ModelEvaluator
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from zarathustra.core.competition import TaskKind
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import SubmissionIndex
from zarathustra.operator.assessment import Assessor
from zarathustra.store.memory import MemoryStore

HIDDEN = Artefacts(evaluator=holdout_evaluator(data={}))
FLOAT32 = Artefacts(architecture=SQUARE.replace(b'"exact"', b'"float32"'))
OPEN = Artefacts(architecture=open_architecture())
LATER_OPS = Artefacts(architecture=open_architecture().replace(b"architecture/2", b"architecture/3"))


async def is_evaluated(
    artefacts: Artefacts, enabled: tuple[str, ...], *, is_old: bool, index: int, kind: TaskKind = TaskKind.OTHER
) -> bool:
    files, evaluator, task = MemoryStore(), ModelEvaluator(), replace(build_task(), kind=kind)
    cids: dict[str, Any] = {f"{name}_cid": cid for name, cid in (await artefacts.publish(files)).items()}
    task = replace(task, input=replace(task.input, **cids), submission_index=SubmissionIndex(index))
    store = ArtefactStore(files)
    assess = require_enabled(Assessor(store, evaluator.evaluate).assess, store, enabled, may_lack_exact=is_old)
    try:
        await assess(task, SEED, gives_up_on_challenger=False)
    except Invalid as error:
        if error.reason is not Reason.NOT_ENABLED:
            raise
    return bool(evaluator.requests)


@pytest.mark.parametrize(
    ("artefacts", "enabled", "is_old", "index", "expected"),
    [
        (Artefacts(), (), False, 0, True),
        (HIDDEN, (), False, 0, False),
        (HIDDEN, (), False, 1, False),
        (HIDDEN, ("evaluator/2",), False, 0, True),
        # The evaluation fails, which ends the project.
        (Artefacts(evaluator=b'{"format": "evaluator/nine"}'), (), False, 0, True),
        (Artefacts(evaluator=b'{"format": "evaluator/8"}'), ("evaluator/7",), False, 0, False),
        (Artefacts(evaluator=b'{"format": "evaluator/8"}'), ("evaluator/8",), False, 0, True),
        (FLOAT32, ("exact",), False, 0, False),
        (FLOAT32, (), False, 1, False),
        (FLOAT32, ("float32",), True, 0, True),
        (OPEN, ("float32", "evaluator/2"), False, 1, False),
        (OPEN, ("float32", "architecture/2"), True, 0, True),
        (LATER_OPS, ("float32", "architecture/2"), False, 0, False),
        (LATER_OPS, ("float32", "architecture/2", "architecture/3"), False, 0, True),
        (Artefacts(architecture=b'{"engine": "float32-large"}'), (), False, 0, False),  # not even a failure is proposed
        (Artefacts(architecture=b'{"engine": []}'), (), False, 0, True),
        (Artefacts(), (), True, 0, False),
        (Artefacts(), ("exact",), True, 0, True),
        (Artefacts(), (), True, 1, True),
        (Artefacts(architecture=PINNED_SQUARE), (), True, 0, True),
        (Artefacts(architecture=b"malformed"), (), True, 0, True),
    ],
)
async def test_task_is_evaluated_unless_an_older_release_would_reject_its_score(
    artefacts: Artefacts, enabled: tuple[str, ...], is_old: bool, index: int, expected: bool
) -> None:
    assert await is_evaluated(artefacts, enabled, is_old=is_old, index=index) is expected


@pytest.mark.parametrize("kind", [TaskKind.CHECK, TaskKind.CLAIM])
async def test_check_and_claim_are_evaluated_in_any_format_that_passed_the_baseline(kind: TaskKind) -> None:
    assert await is_evaluated(HIDDEN, (), is_old=False, index=1, kind=kind)
