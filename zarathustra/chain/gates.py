"""Reads project gates: owner-chosen contracts that decide when a submission is revealed and on which data.

The market stores the gate's first response for each submission. No view function exposes those responses or a gate's
last block, so we read them from events.
"""

from typing import Final, TypeVar

from zarathustra.chain.abi import decode_fact_of
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_view
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import StoredProject
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Retry
from zarathustra.core.events import GateNamed
from zarathustra.core.project import ProjectStatus
from zarathustra.core.project_history import DataNamed
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, BlockNumber, ProjectId, SubmissionIndex

__all__ = ["DataNamed", "GateNamed", "GateReader"]

MAX_REMEMBERED_GATES: Final = 1_000  # the oldest are evicted; flooding the cache costs a project each
WORD: Final = 32

T = TypeVar("T")


class GateReader:
    """Reads gates from events. A gate is an owner's contract that chooses each submission's test data.

    Methods raise Retry if no node responds.
    """

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._pace = Pace()
        self._gates = BoundedDict[ProjectId, GateNamed | None](MAX_REMEMBERED_GATES)

    async def find_gate(self, project_id: ProjectId, project: StoredProject) -> GateNamed | None:
        """Return the address of the contract that chooses a project's test data (its gate), or None.

        The result is cached once the baseline's evaluation is settled, because it can then no longer change.
        """
        if project_id in self._gates:
            return self._gates[project_id]
        named, is_certain = await self._fetch_gate(project_id, project.created_at)
        if is_certain and project.status is not ProjectStatus.BASELINE:
            self._gates[project_id] = named
        return named

    async def _fetch_gate(self, project_id: ProjectId, created_at: BlockNumber) -> tuple[GateNamed | None, bool]:
        """Return a project's gate, and whether a node that has all logs would give the same result."""
        market = self._deployment.get_market(project_id)
        if market.abi.find_event(GateNamed.__name__) is None:
            return None, True
        view = ViewCall(market, "gateOf", (project_id,))
        has_view = view.function in market.abi.functions  # since contracts 0.3.0
        if has_view and view.parse(await fetch_view(self._rpc, view))[0] == ZERO_ADDRESS:
            return None, True
        head = await fetch_head(self._rpc)
        if named := await self._find_first_event(GateNamed, created_at, head.number, project_id):
            return named, True
        if has_view:
            raise Retry(Reason.RPC_ERROR, "node lacks GateNamed", block=created_at)
        # Nodes prune their oldest logs first, and a gate is never named before its project is created.
        creation = await self._find_first_log("ProjectCreated", created_at, created_at, project_id)
        return None, creation is not None

    async def find_data(
        self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber, last: BlockNumber
    ) -> bytes:
        """Return the test data that the owner's gate contract chose for a submission, or b"" if it chose none.

        Only blocks `first` to `last` are searched.
        """
        found = await self._find_first_event(DataNamed, first, last, project_id, index)
        return b"" if found is None else found.data

    async def _find_first_event(
        self, event_class: type[T], first: BlockNumber, last: BlockNumber, project_id: ProjectId, *subject: int
    ) -> T | None:
        """Return a project's first event of one type, optionally filtered by further topics.

        Returns None if there is none, or if the market's release does not have this event.
        """
        log = await self._find_first_log(event_class.__name__, first, last, project_id, *subject)
        if log is None:
            return None
        event = self._deployment.get_market(project_id).abi.events[log.topics[0]]
        return decode_fact_of(event_class, event, log.topics, log.data)

    async def _find_first_log(
        self, name: str, first: BlockNumber, last: BlockNumber, project_id: ProjectId, *subject: int
    ) -> Log | None:
        market = self._deployment.get_market(project_id)
        event = market.abi.find_event(name)
        if event is None:
            return None
        topics = tuple(number.to_bytes(WORD) for number in (project_id, *subject))
        log_filter = LogFilter((market.address,), (event.hash,), topics)
        async for span in scan_spans(self._rpc, log_filter, first, last, pace=self._pace):
            for log in span.logs:
                return log
        return None
