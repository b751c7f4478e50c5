"""Tests of which files of a task an operator pins when its gateway keeps the others."""

from dataclasses import replace

import pytest

from tests.kit.chain.tasks import build_task
from zarathustra.core.competition import TaskKind
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.operator.assessment import Assessment
from zarathustra.operator.input_store import InputStore
from zarathustra.store.memory import MemoryStore
from zarathustra.store.pin_names import format_pin_name


@pytest.mark.parametrize(("kind", "is_pinned"), [(TaskKind.OTHER, False), (TaskKind.CHECK, True)])
async def test_operator_with_a_gateway_pins_only_the_files_of_a_passed_check(kind: TaskKind, is_pinned: bool) -> None:
    """Other pins would be outside the gateway's budgets, and cheap projects could fill the store with them."""
    elsewhere = MemoryStore()
    store, cid, task = MemoryStore(elsewhere), await elsewhere.add(b"a file"), build_task()
    files = dict.fromkeys(("architecture_cid", "evaluator_cid", "champion_cid", "challenger_cid"), cid)
    task = replace(task, kind=kind, input=replace(task.input, **files))
    assessment = Assessment(Scores(Code.VALID, 1, 2, 1), None, b"")
    assert await InputStore(store, None, 1, has_gateway=True).store(task, assessment, format_pin_name(1, 9))
    assert (store.is_pinned(cid), await store.fetch(cid, max_bytes=9)) == (is_pinned, b"a file")
