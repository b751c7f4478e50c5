"""Tracks the open tasks incrementally from contract events.

Operators poll often, and an attacker can open many tasks, so each poll reads only recent logs and no task state.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.events.logs import Log, LogFilter
from zarathustra.chain.events.window import LogWindow
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.events import TaskOpened
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.core.reorgs import Header
from zarathustra.core.types import SetVersion, TaskId

OPENS: Final = "TaskOpened"
ENDS: Final = ("TaskSubmitted", "TaskExpired")
EXPIRY_MARGIN: Final = 1_000  # extra blocks to search, so that keepers still find tasks that are due to expire


class OpenTasks:
    """An incrementally updated list of the open evaluation tasks. Safe for concurrent use."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._versions: dict[Log, SetVersion] = {}  # of the open tasks, so that each log is decoded once
        self._opens = center.abi.get_event(OPENS)
        events = (self._opens.hash, *(center.abi.get_event(end).hash for end in ENDS))
        self._window = LogWindow(rpc, LogFilter((center.address,), events))
        self._deployed_at = deployment.deployed_at

    async def fetch(self, head: Header) -> Sequence[TaskId]:
        """Return the tasks that are open at block `head`, oldest first."""
        return list(await self._fetch_openings(head))

    async def fetch_versions(self, head: Header) -> Mapping[TaskId, SetVersion]:
        """Return the same tasks with their operator set versions."""
        logs = await self._fetch_openings(head)
        self._versions = {log: self._versions.get(log) or self._decode_version(log) for log in logs.values()}
        return {task_id: self._versions[log] for task_id, log in logs.items()}

    def _decode_version(self, log: Log) -> SetVersion:
        return abi.decode_fact_of(TaskOpened, self._opens, log.topics, log.data).set_version

    async def _fetch_openings(self, head: Header) -> dict[TaskId, Log]:
        oldest = max(self._deployed_at, head.number - MAX_TASK_BLOCKS - EXPIRY_MARGIN)
        tasks: dict[TaskId, Log] = {}
        for log in await self._window.fetch(oldest, head):
            if log.topics[0] == self._opens.hash:
                tasks[TaskId(log.topics[1])] = log
            else:
                tasks.pop(TaskId(log.topics[1]), None)
        return tasks
