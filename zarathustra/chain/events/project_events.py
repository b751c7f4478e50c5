"""Lists the recent events of all projects, so that a keeper knows which projects to read again."""

from typing import NamedTuple

from zarathustra.chain.abi import Entry
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import LogFilter
from zarathustra.chain.events.window import LogWindow
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.types import BlockHash, BlockNumber, ProjectId


class ProjectEvent(NamedTuple):
    """An event of a project. One that a reorg has moved to another block is a different value."""

    project_id: ProjectId
    name: str
    block_hash: BlockHash


class ProjectEvents:
    """Follows every event that names a project, in all markets. The list comes from the ABIs, so none is left out."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        markets = deployment.markets.values()
        events = [event for market in markets for event in market.abi.events.values() if _names_project(event)]
        self._rpc = rpc
        self._deployed_at = deployment.deployed_at
        self._names = {event.hash: event.name for event in events}
        self._window = LogWindow(rpc, LogFilter(tuple(market.address for market in markets), tuple(self._names)))

    async def fetch(self, first: BlockNumber) -> set[ProjectEvent]:
        """Return the events from block `first`, which moves with the head, to the latest block. Raises Retry."""
        logs = await self._window.fetch(max(self._deployed_at, first), await fetch_head(self._rpc))
        return {
            ProjectEvent(ProjectId(int.from_bytes(log.topics[1])), self._names[log.topics[0]], log.block_hash)
            for log in logs
        }


def _names_project(event: Entry) -> bool:
    return any(first.name == "projectId" and first.is_indexed for first in event.inputs[:1])
