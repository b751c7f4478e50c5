"""Tests for the aggregator's write-back table: changes are visible immediately and saved in batches."""

import pytest

from services.aggregator.batched_table import BatchedTable
from tests.kit.aggregation.dict_fold import DictTable
from tests.kit.aggregation.signed import OPERATORS
from tests.kit.aggregation.votes import FIRST_BLOCK, RULES
from tests.kit.chain.tasks import build_task
from zarathustra.core.aggregation.changes import TaskRead
from zarathustra.core.aggregation.fold import fold
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, TaskId


def build_state(name: str) -> TaskState:
    state = fold(None, TaskRead(build_task(name=name), OPERATORS, BlockNumber(FIRST_BLOCK)), RULES).state
    assert state is not None
    return state


A, B = build_state("a"), build_state("b")


class FailingTable(DictTable):
    """A table that fails to store the task named in `broken`."""

    broken: TaskId | None = None

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        if task_id == self.broken:
            raise Retry(Reason.BUS_UNREACHABLE, "find the key's partition")
        super().put(task_id, state)


def test_unsaved_state_is_visible_but_not_stored() -> None:
    stored = DictTable()
    stored.put(A.task.task_id, A)
    table = BatchedTable(stored)
    table.put(B.task.task_id, B)
    table.put(A.task.task_id, None)
    assert (table.get(A.task.task_id), table.get(B.task.task_id)) == (None, B)
    assert table.list_tasks() == [B.task.task_id]
    assert stored.list_tasks() == [A.task.task_id]

    table.save()
    assert stored.list_tasks() == table.list_tasks() == [B.task.task_id]


def test_discarding_changes_restores_the_stored_view() -> None:
    stored = DictTable()
    table = BatchedTable(stored)
    table.put(A.task.task_id, A)
    table.forget_changes()
    table.save()
    assert table.get(A.task.task_id) is None
    assert stored.list_tasks() == []


def test_state_that_fails_to_save_stays_dirty_until_saved() -> None:
    stored = FailingTable()
    stored.broken = A.task.task_id
    table = BatchedTable(stored)
    table.put(A.task.task_id, A)
    with pytest.raises(Retry):
        table.save()
    assert table.get(A.task.task_id) is A
    stored.broken = None
    table.save()
    assert stored.get(A.task.task_id) is A
