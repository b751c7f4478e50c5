"""Follows the chain, and keeps the history of every project. Nothing is saved: a restart reads the events again."""

from collections import ChainMap
from collections.abc import Iterable, Mapping, MutableMapping
from typing import Any, Final, Protocol

from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core import events
from zarathustra.core.project_history import DataNamed, History, apply_event, start_history
from zarathustra.core.types import Address, BlockHash, BlockNumber, ProjectId, TaskId

REORG_BLOCKS: Final = 128  # the events of this many blocks are read again at every new block
FACTS: Final[Mapping[str, type[Any]]] = {
    fact.__name__: fact
    for fact in (
        *(events.ProjectCreated, events.MetadataChanged, events.ProjectClosed, events.ProjectCancelled),
        *(events.SubmissionRevealed, DataNamed, events.TaskOpened, events.TaskSubmitted, events.SubmissionSettled),
        *(events.ModelImproved, events.ChampionRestored),
        *(events.CompetitionOpened, events.CheckStarted, events.HoldoutReleased),
        *(events.ClaimEnded, events.CompetitionEnded),
    )
}


class Catalog(Protocol):
    """All projects of a deployment, as of block `head`."""

    @property
    def head(self) -> BlockNumber: ...

    @property
    def head_time_s(self) -> int: ...

    @property
    def projects(self) -> Mapping[ProjectId, History]: ...

    async def refresh(self) -> bool:
        """Read further events, and return whether that reached the chain's head. Raises Retry."""
        ...

    def weigh_fee(self, history: History) -> float:
        """Return a project's evaluation fee as a multiple of the minimum fee, which makes tokens comparable."""
        ...


class ChainCatalog:
    """Implements `Catalog` with the operator's RPC node."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._market = MarketReader(rpc, deployment)
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._entries = {
            (contract.address, topic): entry
            for contract in (center, *deployment.markets.values(), *deployment.holdouts.values())
            for topic, entry in contract.abi.events.items()
            if entry.name in FACTS
        }
        addresses, topics = (tuple(dict.fromkeys(column)) for column in zip(*self._entries, strict=True))
        self._filter = LogFilter(tuple(map(Address, addresses)), topics)
        self._pace = Pace()
        self._final: dict[ProjectId, History] = {}  # bounded, as each project costs an evaluation fee
        self._next = deployment.deployed_at  # the first block that `_final` lacks
        self._head_hash: BlockHash | None = None
        self._min_fees: dict[Address, int] = {}
        self.head = BlockNumber(0)
        self.head_time_s = 0
        self.projects: Mapping[ProjectId, History] = {}

    async def refresh(self) -> bool:
        """Read further events. A long history takes several calls, so that the caller can report that it is alive."""
        head = await fetch_head(self._rpc)
        if head.block_hash == self._head_hash:
            return True
        if head.number - self._next >= 2 * REORG_BLOCKS:
            last = BlockNumber(min(head.number - REORG_BLOCKS, self._next + self._pace.length - 1))
            self._apply(self._final, await self._scan(last))
            self._next = BlockNumber(last + 1)
            if last < head.number - REORG_BLOCKS:
                return False
        recent: dict[ProjectId, History] = {}
        self._apply(ChainMap(recent, self._final), await self._scan(head.number))
        projects = self._final | recent
        for token in {history.params.token for history in projects.values()} - self._min_fees.keys():
            self._min_fees[token] = await self._market.fetch_min_fee(token)
        self.projects, self.head, self._head_hash = projects, head.number, head.block_hash
        self.head_time_s = head.timestamp_s
        return True

    def weigh_fee(self, history: History) -> float:
        """Return a project's fee over the minimum fee. A token that is no longer accepted counts as the minimum."""
        minimum = self._min_fees[history.params.token]
        return history.params.fee / minimum if minimum else 1.0

    async def _scan(self, last: BlockNumber) -> list[tuple[BlockNumber, Any]]:
        spans = scan_spans(self._rpc, self._filter, self._next, last, pace=self._pace)
        logs = [log async for span in spans for log in span.logs if (log.address, log.topics[0]) in self._entries]
        return [(log.block_number, self._decode(log)) for log in logs]

    def _decode(self, log: Log) -> Any:
        entry = self._entries[log.address, log.topics[0]]
        return abi.decode_fact_of(FACTS[entry.name], entry, log.topics, log.data)

    @staticmethod
    def _apply(projects: MutableMapping[ProjectId, History], facts: Iterable[tuple[BlockNumber, Any]]) -> None:
        reports: dict[TaskId, str] = {}  # a report is named in the transaction that settles its submission
        for block, fact in facts:
            if isinstance(fact, events.TaskSubmitted):
                reports[fact.task_id] = fact.proof_of_task
            elif isinstance(fact, events.ProjectCreated):
                projects[fact.project_id] = start_history(fact.params)
            elif fact.project_id in projects:
                report = reports.get(fact.task_id, "") if isinstance(fact, events.SubmissionSettled) else ""
                projects[fact.project_id] = apply_event(projects[fact.project_id], fact, block, report=report)
