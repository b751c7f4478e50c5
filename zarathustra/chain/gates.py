"""A project's gate: the contract that its owner named, which says when submissions are shown, and on which data.

The market keeps the gate's first answer for each submission. No view has gates or answers, but their events do.
"""

from dataclasses import dataclass
from typing import Final, TypeVar

from zarathustra.chain.abi import decode_fact_of
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import LogFilter, Pace, scan_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import StoredProject
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.facts.events import GateNamed
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex

__all__ = ["DataNamed", "GateNamed", "GateReader"]

MAX_REMEMBERED_GATES: Final = 1_000  # an attacker pays for each project; beyond this the oldest are read again
WORD: Final = 32

T = TypeVar("T")


@dataclass(frozen=True)
class DataNamed:
    """The event: what the gate answered for a submission."""

    project_id: ProjectId
    index: SubmissionIndex
    data: bytes


class GateReader:
    """Reads the gates of a deployment. All methods raise Retry when no node answers."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._pace = Pace()
        self._gates = BoundedDict[ProjectId, GateNamed | None](MAX_REMEMBERED_GATES)

    async def find_gate(self, project_id: ProjectId, project: StoredProject) -> GateNamed | None:
        """Return a project's gate; None if it has none. It is kept once the project is open, and so the gate fixed."""
        if project_id in self._gates:
            return self._gates[project_id]
        head = await fetch_head(self._rpc)
        named = await self._find(GateNamed, project.created_at, head.number, project_id)
        if project.status is not ProjectStatus.BASELINE:
            self._gates[project_id] = named
        return named

    async def find_data(
        self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber, last: BlockNumber
    ) -> bytes:
        """Return what the gate named for a submission in the blocks first … last; empty if it named nothing."""
        found = await self._find(DataNamed, first, last, project_id, index)
        return b"" if found is None else found.data

    async def _find(
        self, event_class: type[T], first: BlockNumber, last: BlockNumber, project_id: ProjectId, *subject: int
    ) -> T | None:
        """Return the only event of a kind about a project, or a subject in it.

        One that the market's release lacks never happened.
        """
        market = self._deployment.get_market(project_id)
        event = next((one for one in market.abi.events.values() if one.name == event_class.__name__), None)
        if event is None:
            return None
        topics = tuple(number.to_bytes(WORD) for number in (project_id, *subject))
        log_filter = LogFilter((market.address,), (event.hash,), topics)
        async for span in scan_spans(self._rpc, log_filter, first, last, pace=self._pace):
            for log in span.logs:
                return decode_fact_of(event_class, event, log.topics, log.data)
        return None
