"""Reads logs since the deployment through an on-disk cache, so that a machine scans each old block only once.

A cache file has one filter's logs without gaps, and the hash of a block at or after them. If the chain has another hash
there, after a reorg or on a restarted development chain, the file is ignored. So is a damaged one.
"""

import asyncio
import gzip
import json
import zlib
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head, fetch_header
from zarathustra.chain.events.logs import (
    FIRST_SPAN,
    MAX_SPAN,
    Log,
    LogFilter,
    Pace,
    parse_log,
    scan_spans,
)
from zarathustra.chain.nodes.answers import HistoryPruned, Refused
from zarathustra.chain.nodes.quantities import format_data, format_quantity
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.keccak import keccak
from zarathustra.core.reorgs import Header
from zarathustra.core.types import BlockNumber
from zarathustra.system.atomic_files import PRIVATE, replace_file
from zarathustra.system.cache_folder import find_cache_folder

FORMAT: Final = "logs/1"
UNCACHED_BLOCKS: Final = FIRST_SPAN // 2  # the newest blocks, which a node may still reorg or not have indexed
CONSTRUCTOR_EVENTS: Final = ((abi.ADMINISTRATION, "RoleGranted"), (abi.MODEL_SUBMISSION, "TokenChanged"))

OnGap = Callable[[range], None]
"""Accepts an incomplete result. It receives the blocks whose logs may be missing."""


async def fetch_all_logs(
    rpc: Rpc,
    log_filter: LogFilter,
    deployed_at: BlockNumber,
    *,
    on_gap: OnGap | None = None,
    last: BlockNumber | None = None,
) -> list[Log]:
    """Return all matching logs of the markets, Administration or the timelock, in chain order. Raises Retry.

    If the node lacks logs that are not cached either, `on_gap` is called. Without it, Refused is raised.
    `last` is a block after which the caller knows that nothing matches.
    """
    head, archive = (await fetch_head(rpc)).number, _Archive(rpc, log_filter, deployed_at)
    head = head if last is None else min(head, last)
    try:
        await archive.update(head)
    except Refused:
        if on_gap is None:
            raise
        complete_from, newer = await fetch_available_logs(rpc, log_filter, archive.next, head)
        if complete_from > archive.next:
            on_gap(range(archive.next, complete_from))
        return archive.logs + newer
    return archive.logs


async def fetch_available_logs(rpc: Rpc, log_filter: LogFilter, first: int, last: BlockNumber) -> tuple[int, list[Log]]:
    """Read the newer part of a range that a node may have pruned. Also return the block from which that is complete."""
    while first <= last:
        logs, pace, complete_from = list[Log](), Pace(), first
        with suppress(Refused):
            async for span in scan_spans(rpc, log_filter, BlockNumber(first), last, pace=pace):
                logs += span.logs
                complete_from = complete_from if pace.is_witnessed else last + 1
            return complete_from, logs
        first = (first + last) // 2 + 1
    return first, []


class _Archive:
    """All matching logs before block `next`. Disk errors are ignored, because they only cost another scan."""

    def __init__(self, rpc: Rpc, log_filter: LogFilter, deployed_at: BlockNumber) -> None:
        self.logs: list[Log] = []
        self.next = deployed_at
        self._rpc = rpc
        self._filter = log_filter
        self._deployed_at = deployed_at

    async def update(self, head: BlockNumber) -> None:
        """Load the cache, and scan the remaining blocks. An interrupted scan saves its progress too."""
        folder, settled = find_cache_folder("logs"), BlockNumber(head - UNCACHED_BLOCKS)
        needs_cache = settled > self._deployed_at and not self._rpc.keeps_all_logs
        anchor = await fetch_header(self._rpc, settled) if needs_cache else None
        if folder is None or anchor is None:
            await self._scan(head)
            return
        key = json.dumps([FORMAT, self._deployed_at, self._filter.to_json()])
        path = folder / f"{keccak(key.encode()).hex()}.json.gz"
        await self._load(path)
        try:
            await self._scan(head)
        finally:
            self._save(path, anchor)

    async def _scan(self, head: BlockNumber) -> None:
        pace, has_oldest = Pace(), False
        async for span in scan_spans(self._rpc, self._filter, self.next, head, pace=pace):
            if not (pace.is_witnessed or has_oldest):
                await self._require_oldest_logs(head)
                has_oldest = True
            self.logs += span.logs
            self.next = BlockNumber(span.last + 1)

    async def _require_oldest_logs(self, head: BlockNumber) -> None:
        """Detect pruning on a node that rejects the usual probe, by asking for the logs of the constructors."""
        events = tuple(abi.load_abi(contract).get_event(name).hash for contract, name in CONSTRUCTOR_EVENTS)
        log_filter, last = LogFilter(self._filter.addresses, events), min(head, self._deployed_at + MAX_SPAN)
        async for span in scan_spans(self._rpc, log_filter, self._deployed_at, BlockNumber(last)):
            if span.logs:
                return
        raise HistoryPruned(first=self.next)

    async def _load(self, path: Path) -> None:
        try:
            saved = json.loads(gzip.decompress(await asyncio.to_thread(path.read_bytes)))  # gzip has a checksum
        except (OSError, EOFError, ValueError, zlib.error):
            return
        anchor = await fetch_header(self._rpc, saved["anchor"])
        if anchor is not None and anchor.block_hash.hex() == saved["anchor_hash"]:
            self.logs, self.next = [*map(parse_log, saved["logs"])], saved["next"]

    def _save(self, path: Path, anchor: Header) -> None:
        if self.next == self._deployed_at:  # a node without old blocks must not erase what another one served
            return
        end = min(self.next, anchor.number + 1)
        logs = [_dump_log(log) for log in self.logs if log.block_number < end]
        saved = {"anchor": anchor.number, "anchor_hash": anchor.block_hash.hex(), "next": end, "logs": logs}
        with suppress(OSError):
            path.parent.mkdir(0o700, parents=True, exist_ok=True)
            replace_file(path, gzip.compress(json.dumps(saved).encode()), mode=PRIVATE)


def _dump_log(log: Log) -> dict[str, Any]:
    return {
        "address": format_data(log.address),
        "topics": [*map(format_data, log.topics)],
        "data": format_data(log.data),
        "blockNumber": format_quantity(log.block_number),
        "blockHash": format_data(log.block_hash),
        "blockTimestamp": log.timestamp_s,
        "transactionHash": format_data(log.transaction_hash),
        "logIndex": format_quantity(log.log_index),
    }
