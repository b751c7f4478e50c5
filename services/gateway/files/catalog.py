"""The gateway's list of all projects and their files.

The contracts' storage says which projects exist and which have ended. Logs only supply CIDs, and say when to read the
storage again. A log that is missing or reorged can therefore delay a file, but never make one look unneeded.
"""

import asyncio
import heapq
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from services.gateway.files.checkpoint import Checkpoint, Checkpoints
from services.gateway.files.first_scan import FirstScan
from services.gateway.files.names import NameFinder
from services.gateway.files.sources import PeerList
from zarathustra.chain.calls import fetch_head, fetch_header
from zarathustra.chain.events.file_events import EventCursor
from zarathustra.chain.events.window import OVERLAP_BLOCKS
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.project_state import StateReader
from zarathustra.core import events
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Retry
from zarathustra.core.project import Project
from zarathustra.core.project_history import (
    KEPT_BLOCKS,
    History,
    ProjectState,
    adopt_names,
    apply_event,
    apply_state,
    start_history,
)
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import Address, BlockNumber, ProjectId, TaskId
from zarathustra.store.node import BlockStore
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.log import get_logger

REORG_BLOCKS: Final = 128  # read again after a reorg
AUDIT_SECONDS: Final = 60.0  # between reads of one unfinished project, which can end or lose a log without an event
SLOT_AUDIT_SECONDS: Final = 300.0  # instead, on Ethereum, where each read costs credits
READS_PER_REFRESH: Final = 16
SEARCHES_PER_REFRESH: Final = 4
SEARCH_BACKOFF: Final = Backoff(1.0, 6 * 3_600.0)
CHECKPOINT_BLOCKS: Final = 300  # between checkpoints if no project changes
CHECKPOINT_BYTES_PER_SECOND: Final = 4 << 10  # limits the garbage that replaced checkpoints leave in the store


class Catalog(Protocol):
    """The known projects of a deployment, as of block `head`."""

    @property
    def head(self) -> BlockNumber: ...

    @property
    def head_time_s(self) -> int: ...

    @property
    def projects(self) -> Mapping[ProjectId, History]: ...

    @property
    def unknown(self) -> int:
        """The number of unfinished projects of which a CID is missing. Any file may belong to one of them."""
        ...

    async def restore(self) -> None:
        """Load the projects that were known before a restart. Raises Retry."""
        ...

    async def refresh(self) -> bool:
        """Read further blocks, and return whether that reached the chain's head. Raises Retry."""
        ...

    def weigh_fee(self, history: History) -> float:
        """Return a project's evaluation fee as a multiple of the minimum fee, which makes tokens comparable."""
        ...


@dataclass
class _Search:
    """A project whose CIDs are to be requested from the peers."""

    state: ProjectState
    due: float = 0.0
    failures: int = 0


class ChainCatalog:
    """Implements `Catalog` with the operator's RPC node, a checkpoint in its store, and its peers."""

    def __init__(self, rpc: Rpc, deployment: Deployment, store: BlockStore, peers: PeerList) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._market = MarketReader(rpc, deployment)
        self._events = EventCursor(rpc, deployment)
        self._first_scan = None if rpc.keeps_all_logs else FirstScan(rpc, deployment)
        self._checkpoints = Checkpoints(store, deployment)
        self._finder = NameFinder(self._market, peers)
        self._log = get_logger(component="gateway")
        self._header: Header | None = None
        self._histories: dict[ProjectId, History] = {}  # bounded, as each project costs an evaluation fee
        self._stale: set[ProjectId] = set()  # projects whose state must be read
        self._read_at: dict[ProjectId, BlockNumber] = {}  # the latest read comes last
        self._searches: dict[ProjectId, _Search] = {}
        self._gap: BlockNumber | None = None
        self._saved: Checkpoint | None = None
        self._next_audit = self._next_save = 0.0
        self._min_fees: dict[Address, int] = {}
        self._kept_blocks = KEPT_BLOCKS
        self.head = BlockNumber(0)
        self.head_time_s = 0
        self.projects: Mapping[ProjectId, History] = {}
        self.unknown = 0

    async def restore(self) -> None:
        """Continue from the checkpoint, if the store has one."""
        saved = self._saved = await self._checkpoints.load()
        if saved is not None:
            self._first_scan = None
            self._header, self.head, self.projects = saved.head, saved.head.number, saved.projects
            self._histories, self._read_at = dict(saved.projects), dict(saved.read_at)
            self._events.seek(saved.head.number + 1 - OVERLAP_BLOCKS if saved.gap is None else saved.gap)
            self._stale = {one for one, known in saved.projects.items() if known.ended_at is None or known.lacks_cid}

    async def refresh(self) -> bool:
        """Read further blocks. A long history takes several calls, so that the caller can report that it is alive."""
        head = await fetch_head(self._rpc)
        await self._move_to(head)
        self._kept_blocks = await self._market.scale_blocks(KEPT_BLOCKS)
        if self._first_scan is not None and not await self._first_scan.plan(head):
            return False
        if self._events.next <= head.number:
            await self._read_events(head.number)
        if self._events.next <= head.number:
            return False
        if self._stale or get_time() >= self._next_audit:
            await self._read_states(head)
        if self._stale:
            return False
        self._first_scan = None
        await self._search_names(head.number)
        await self._publish(head)
        await self._save(head)
        return True

    def weigh_fee(self, history: History) -> float:
        """Return a project's fee over the minimum fee. A token that is no longer accepted counts as the minimum."""
        minimum = self._min_fees.get(history.params.token)
        return history.params.fee / minimum if minimum else 1.0

    async def fetch_project(self, project_id: ProjectId) -> Project:
        """Return a project's latest state and its parameters. A project in the catalog needs no log for that."""
        known = self.projects.get(project_id)
        return await self._market.fetch_project(project_id, known=known.params if known else None)

    async def _move_to(self, head: Header) -> None:
        """Accept a new head, and go back if it follows a reorg. Raises Retry if the node has fallen behind."""
        last = self._header
        if last is not None and last.block_hash not in (head.block_hash, head.parent_hash):
            if head.number < last.number and head.timestamp_s <= last.timestamp_s:
                raise Retry(Reason.STALE_HEAD, "the node is behind the gateway", head=head.number, read=last.number)
            if await fetch_header(self._rpc, last.number) != last:
                first = min(head.number, last.number) - REORG_BLOCKS
                self._events.seek(min(self._events.next, first))
                self._stale.update(one for one, block in self._read_at.items() if block >= first)
        self._header = head

    async def _read_events(self, head: BlockNumber) -> None:
        if self._first_scan is not None and (block := self._first_scan.skip(self._events.next)) > self._events.next:
            self._events.move_to(block)
        first, facts = self._events.next, await self._events.read(head)
        if facts is None:
            self._note_gap(first)
            self._stale.update(self._list_unfinished())
            self._next_audit = 0.0
        else:
            self._apply(facts)

    def _apply(self, facts: Iterable[tuple[BlockNumber, Any]]) -> None:
        reports: dict[TaskId, str] = {}  # a report is named in the transaction that settles its submission
        for block, fact in facts:
            if isinstance(fact, events.TaskSubmitted):
                reports[fact.task_id] = fact.proof_of_task
                continue
            self._stale.add(fact.project_id)
            known = self._histories.get(fact.project_id)
            if isinstance(fact, events.ProjectCreated) and (known is None or known.params != fact.params):
                self._histories[fact.project_id] = start_history(fact.params)
            elif known is not None:
                report = reports.get(fact.task_id, "") if isinstance(fact, events.SubmissionSettled) else ""
                self._histories[fact.project_id] = apply_event(self._set_retention(known), fact, block, report=report)

    def _set_retention(self, history: History) -> History:
        return history if history.kept_blocks == self._kept_blocks else replace(history, kept_blocks=self._kept_blocks)

    async def _read_states(self, head: Header) -> None:
        reader = StateReader(self._rpc, self._deployment, head)
        existing, known = await reader.fetch_project_ids(), {*self._histories, *self._searches}
        for project_id in known - existing:  # a reorg
            for table in (self._histories, self._searches, self._read_at):
                table.pop(project_id, None)
        self._stale = (self._stale & existing) | (existing - known)
        if get_time() >= self._next_audit:
            unfinished = self._list_unfinished()
            self._stale.update([one for one in self._read_at if one in unfinished][:1])
            has_slots = self._rpc.get_slot_wait() is not None
            self._next_audit = get_time() + (SLOT_AUDIT_SECONDS if has_slots else AUDIT_SECONDS)
        for project_id in heapq.nsmallest(READS_PER_REFRESH, self._stale):
            self._note_state(project_id, await reader.fetch_state(project_id), head.number)
            self._stale.remove(project_id)

    def _note_state(self, project_id: ProjectId, state: ProjectState, block: BlockNumber) -> None:
        self._read_at.pop(project_id, None)
        self._read_at[project_id] = block
        known = self._histories.pop(project_id, None)
        if known is not None and state.matches(known.params):
            self._histories[project_id] = apply_state(known, state, block)
        if self._lacks_cid(project_id):
            self._note_gap(state.created_at)
        # Storage does not show a missed change of metadata, so after a gap only the peers can tell.
        if self._lacks_cid(project_id) or (self._gap is not None and state.ended_at is None):
            self._searches[project_id] = _Search(state)
        else:
            self._searches.pop(project_id, None)

    def _note_gap(self, block: BlockNumber) -> None:
        if self._gap is None:
            self._log.warning("The RPC node lacks logs, so the peers are asked for the projects' CIDs", block=block)
        self._gap = block if self._gap is None else min(self._gap, block)

    async def _search_names(self, block: BlockNumber) -> None:
        now = get_time()
        due = [(one.state.ended_at is not None, one.due, key) for key, one in self._searches.items() if one.due <= now]
        await asyncio.gather(*(self._search(key, block) for *_, key in heapq.nsmallest(SEARCHES_PER_REFRESH, due)))

    async def _search(self, project_id: ProjectId, block: BlockNumber) -> None:
        search = self._searches[project_id]
        offers = await self._finder.find(project_id, search.state)
        if history := adopt_names(self._histories.get(project_id), offers, search.state, block):
            self._histories[project_id] = history
        search.failures += 1
        search.due = get_time() + SEARCH_BACKOFF.compute_delay(search.failures)
        if not self._lacks_cid(project_id):
            del self._searches[project_id]

    async def _publish(self, head: Header) -> None:
        for token in {history.params.token for history in self._histories.values()} - self._min_fees.keys():
            self._min_fees[token] = await self._market.fetch_min_fee(token)
        self._histories = {one: self._set_retention(history) for one, history in self._histories.items()}
        self.projects, self.head, self.head_time_s = dict(self._histories), head.number, head.timestamp_s
        self.unknown = sum(one.state.ended_at is None and self._lacks_cid(key) for key, one in self._searches.items())

    async def _save(self, head: Header) -> None:
        saved = self._saved
        is_same = saved is not None and (saved.projects, saved.gap) == (self._histories, self._gap)
        if get_time() < self._next_save or (saved and is_same and head.number < saved.head.number + CHECKPOINT_BLOCKS):
            return
        recent = {one: block for one, block in self._read_at.items() if block >= head.number - REORG_BLOCKS}
        checkpoint = Checkpoint(head, dict(self._histories), recent, self._gap)
        try:
            size = await self._checkpoints.save(checkpoint)
        except Retry as error:  # a full store must not keep the gateway from making room
            self._log.warning("Checkpoint not saved", reason=error.reason.code)
            self._next_save = get_time() + AUDIT_SECONDS
        else:
            self._saved, self._next_save = checkpoint, get_time() + size // CHECKPOINT_BYTES_PER_SECOND

    def _list_unfinished(self) -> set[ProjectId]:
        searched = {key for key, search in self._searches.items() if search.state.ended_at is None}
        return searched | {key for key, history in self._histories.items() if history.ended_at is None}

    def _lacks_cid(self, project_id: ProjectId) -> bool:
        return project_id not in self._histories or self._histories[project_id].lacks_cid
