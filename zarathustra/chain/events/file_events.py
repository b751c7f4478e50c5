"""Reads each event that concerns a project's files once, and skips the blocks whose logs the node lacks."""

from collections.abc import Mapping
from typing import Any, Final

from zarathustra.chain import abi
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans
from zarathustra.chain.events.window import OVERLAP_BLOCKS
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core import events
from zarathustra.core.errors import Retry
from zarathustra.core.project_history import DataNamed
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber

RECENT_BLOCKS: Final = 10  # no node prunes these, and every provider accepts such a range
MAX_REFUSALS: Final = 3  # some nodes report pruned logs with an error of their own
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


class EventCursor:
    """A position in the contracts' logs. `next` is the first block that has not been read."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._entries = {
            (contract.address, topic): entry
            for contract in (center, *deployment.markets.values(), *deployment.holdouts.values())
            for topic, entry in contract.abi.events.items()
            if entry.name in FACTS
        }
        addresses, topics = (tuple(dict.fromkeys(column)) for column in zip(*self._entries, strict=True))
        self._filter = LogFilter(tuple(map(Address, addresses)), topics)
        self._deployed_at = deployment.deployed_at
        self._refusals = 0
        self.seek(deployment.deployed_at)

    def seek(self, block: int) -> None:
        """Continue at another block."""
        self._pace = Pace()  # errors for pruned blocks may have shrunk the range
        self.move_to(block)

    def move_to(self, block: int) -> None:
        """Continue at another block, with the range size that the provider has accepted so far."""
        self.next = self._first = BlockNumber(max(block, self._deployed_at))
        self._seen: set[Log] = set()

    async def read(self, head: BlockNumber) -> list[tuple[BlockNumber, Any]] | None:
        """Return the events of the next range of blocks, or None if it had to be skipped. Raises Retry."""
        last = head if self._rpc.keeps_all_logs else BlockNumber(min(head, self.next + self._pace.length - 1))
        pace = Pace(is_witnessed=False) if head - self._first < RECENT_BLOCKS else self._pace
        try:
            spans = scan_spans(self._rpc, self._filter, self._first, last, pace=pace)
            logs = [log async for span in spans for log in span.logs if (log.address, log.topics[0]) in self._entries]
        except Retry as error:
            self._refusals = self._refusals + 1 if error.reason is Reason.RPC_ERROR else 0
            if not isinstance(error, HistoryPruned) and self._refusals < MAX_REFUSALS:
                raise
            self.seek((self.next + head) // 2 + 1)  # reaches the node's oldest logs in few steps
            return None
        facts = [(log.block_number, self._decode(log)) for log in logs if log not in self._seen]
        self.next, self._seen, self._refusals = BlockNumber(last + 1), set(logs), 0
        self._first = BlockNumber(max(self._first, min(self.next, head + 1 - OVERLAP_BLOCKS)))
        return facts

    def _decode(self, log: Log) -> Any:
        entry = self._entries[log.address, log.topics[0]]
        return abi.decode_fact_of(FACTS[entry.name], entry, log.topics, log.data)
