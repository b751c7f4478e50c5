"""Tracks the open tasks incrementally from contract events.

Operators poll often, and an attacker can open many tasks, so each poll reads only recent logs and no task state.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.core.types import BlockNumber, TaskId

OPENS: Final = "TaskOpened"
ENDS: Final = ("TaskSubmitted", "TaskExpired")
EXPIRY_MARGIN: Final = 1_000  # extra blocks to search, so that keepers still find tasks that are due to expire
# Results for blocks deeper than this are cached. Newer blocks can be reorged, so they are read again.
REORG_DEPTH: Final = 64

OpenedAt = dict[TaskId, BlockNumber]


class _OpenTasksSnapshot(NamedTuple):
    """Cached state: the tasks that were open before block `next`, in opening order."""

    next: BlockNumber
    tasks: OpenedAt


class OpenTasks:
    """An incrementally updated list of the open evaluation tasks. Safe for concurrent use."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._rpc = rpc
        self._opens = center.abi.get_event(OPENS).hash
        self._filter = LogFilter((center.address,), (self._opens, *(center.abi.get_event(end).hash for end in ENDS)))
        self._pace = Pace()
        self._seen = _OpenTasksSnapshot(deployment.deployed_at, {})

    async def fetch(self, head: BlockNumber) -> Sequence[TaskId]:
        """Return the tasks that are open at block `head`, oldest first."""
        seen, oldest = self._seen, BlockNumber(max(0, head - MAX_TASK_BLOCKS - EXPIRY_MARGIN))
        first = max(seen.next, oldest)
        spans = [span async for span in scan_spans(self._rpc, self._filter, first, head, pace=self._pace)]
        logs = [log for span in spans for log in span.logs]
        deep = BlockNumber(max(first, head - REORG_DEPTH))
        known = {task_id: opened_at for task_id, opened_at in seen.tasks.items() if opened_at >= oldest}
        known = self._apply_task_logs(known, [log for log in logs if log.block_number < deep])
        self._seen = _OpenTasksSnapshot(deep, known)
        return list(self._apply_task_logs(known, [log for log in logs if log.block_number >= deep]))

    def _apply_task_logs(self, tasks: OpenedAt, logs: Sequence[Log]) -> OpenedAt:
        """Apply task open and close logs to a set of open tasks, and return the new set."""
        tasks = dict(tasks)
        for log in logs:
            task_id = TaskId(log.topics[1])
            if log.topics[0] == self._opens:
                tasks[task_id] = log.block_number
            else:
                tasks.pop(task_id, None)
        return tasks
