"""Keeps the logs of a sliding window of blocks, so that each poll reads only the newest ones."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from zarathustra.chain.calls import fetch_header
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans, scan_unpruned_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockNumber

REORG_DEPTH: Final = 64  # deeper blocks are never read again
OVERLAP_BLOCKS: Final = 4  # read again at every poll: some nodes announce a block before they have indexed its logs
RECHECK_BLOCKS: Final = 16  # between full reads, which find the logs that a faulty node has omitted


class _Snapshot(NamedTuple):
    """The logs up to block `head`. `checked_at` is the head of the last full read."""

    head: Header
    checked_at: BlockNumber
    logs: Sequence[Log]


class LogWindow:
    """The recent logs that match a filter. Safe for concurrent use.

    After a reorg, and every RECHECK_BLOCKS, a full read covers all blocks that were not REORG_DEPTH deep at the last.
    With `skips_pruned`, a read starts at the node's oldest logs, instead of raising HistoryPruned.
    """

    def __init__(self, rpc: Rpc, log_filter: LogFilter, *, skips_pruned: bool = False) -> None:
        self._scan = scan_unpruned_spans if skips_pruned else scan_spans
        self._rpc = rpc
        self._filter = log_filter
        self._pace = Pace()
        self._seen: _Snapshot | None = None

    async def fetch(self, oldest: int, head: Header) -> Sequence[Log]:
        """Return the logs from block `oldest`, which moves with the head, to `head`, in chain order. Raises Retry."""
        seen = self._seen
        first, checked_at, pace = oldest, head.number, self._pace
        if seen is not None and await self._can_extend(seen, head):
            first, checked_at = seen.head.number + 1 - OVERLAP_BLOCKS, seen.checked_at
            pace = Pace(pace.length, is_witnessed=False)  # no node prunes such recent blocks
        elif seen is not None:
            first = min(seen.checked_at, head.number) - REORG_DEPTH
        scan = self._scan(self._rpc, self._filter, BlockNumber(max(first, oldest)), head.number, pace=pace)
        spans = [span async for span in scan]
        read_from = spans[0].first if spans else first  # later than `first` if the node has pruned blocks since
        logs = [log for log in (seen.logs if seen else ()) if oldest <= log.block_number < read_from]
        logs += [log for span in spans for log in span.logs]
        self._seen = _Snapshot(head, checked_at, logs)
        return logs

    async def _can_extend(self, seen: _Snapshot, head: Header) -> bool:
        if not seen.head.number <= head.number < seen.checked_at + RECHECK_BLOCKS:
            return False
        is_adjacent = seen.head.block_hash in (head.block_hash, head.parent_hash)
        return is_adjacent or await fetch_header(self._rpc, seen.head.number) == seen.head
