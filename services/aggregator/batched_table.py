"""Write-behind buffer for task states, so that a burst of votes causes one write instead of one per vote."""

from services.aggregator.fold_loop import StateTable
from zarathustra.core.aggregation.state import TaskState
from zarathustra.core.types import TaskId


class BatchedTable:
    """A `StateTable` that buffers changes in memory, and writes them to an underlying table on `save`."""

    def __init__(self, stored: StateTable) -> None:
        self._stored = stored
        self._changed: dict[TaskId, TaskState | None] = {}

    def get(self, task_id: TaskId) -> TaskState | None:
        return self._changed[task_id] if task_id in self._changed else self._stored.get(task_id)

    def put(self, task_id: TaskId, state: TaskState | None) -> None:
        self._changed[task_id] = state

    def list_tasks(self) -> list[TaskId]:
        stored = [task_id for task_id in self._stored.list_tasks() if task_id not in self._changed]
        return stored + [task_id for task_id, state in self._changed.items() if state is not None]

    def save(self) -> None:
        """Write the buffered changes to the underlying table. If that raises, the unwritten ones stay buffered."""
        for task_id, state in list(self._changed.items()):
            self._stored.put(task_id, state)
            del self._changed[task_id]

    def forget_changes(self) -> None:
        """Discard the unsaved changes. The records that caused them will be delivered again."""
        self._changed.clear()
