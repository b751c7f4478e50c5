"""Finds the blocks that a gateway without a checkpoint must read: those in which some project was active."""

from typing import Final

from zarathustra.chain.events.logs import FIRST_SPAN
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.project_state import StateReader
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ProjectId

PROJECTS_PER_STEP: Final = 16


class FirstScan:
    """The plan of a first scan. The newest FIRST_SPAN blocks are always read, so a reorg cannot hide an event."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._recent_from: int | None = None
        self._planned: set[ProjectId] = set()
        self._active: list[range] = []
        self._is_complete = False

    async def plan(self, head: Header) -> bool:
        """Read some projects' active blocks from storage, and return whether all are known. Raises Retry."""
        if self._recent_from is None:
            self._recent_from = head.number + 1 - FIRST_SPAN
            self._is_complete = self._recent_from <= self._deployment.deployed_at
        if not self._is_complete:
            reader = StateReader(self._rpc, self._deployment, head)
            remaining = sorted(await reader.fetch_project_ids() - self._planned)
            for project_id in remaining[:PROJECTS_PER_STEP]:
                self._active += await reader.fetch_active_blocks(project_id)
                self._planned.add(project_id)
            self._is_complete = len(remaining) <= PROJECTS_PER_STEP
        return self._is_complete

    def skip(self, block: int) -> int:
        """Return the first block from `block` on that must be read."""
        return max(block, min([self._recent_from or 0, *(one.start for one in self._active if one.stop > block)]))
