"""Tracks the open tasks incrementally from contract events.

Operators poll often, and an attacker can open many tasks, so each poll reads only recent logs and no task state.
"""

from collections.abc import Sequence
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.events.logs import LogFilter
from zarathustra.chain.events.window import LogWindow
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockNumber, TaskId

OPENS: Final = "TaskOpened"
ENDS: Final = ("TaskSubmitted", "TaskExpired")
EXPIRY_MARGIN: Final = 1_000  # extra blocks to search, so that keepers still find tasks that are due to expire

OpenedAt = dict[TaskId, BlockNumber]


class OpenTasks:
    """An incrementally updated list of the open evaluation tasks. Safe for concurrent use."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._rpc = rpc
        self._opens = center.abi.get_event(OPENS).hash
        events = (self._opens, *(center.abi.get_event(end).hash for end in ENDS))
        self._window = LogWindow(rpc, LogFilter((center.address,), events))
        self._deployed_at = deployment.deployed_at

    async def fetch(self, head: Header) -> Sequence[TaskId]:
        """Return the tasks that are open at block `head`, oldest first."""
        oldest = max(self._deployed_at, head.number - MAX_TASK_BLOCKS - EXPIRY_MARGIN)
        tasks: OpenedAt = {}
        for log in await self._window.fetch(oldest, head):
            if log.topics[0] == self._opens:
                tasks[TaskId(log.topics[1])] = log.block_number
            else:
                tasks.pop(TaskId(log.topics[1]), None)
        return list(tasks)
