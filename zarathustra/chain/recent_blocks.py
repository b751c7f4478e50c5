"""A cache of the latest blocks' headers and logs, which all readers in one service share.

On Ethereum, no block can come before the next slot. Until then, the head that the service has polled answers every
request for a recent header. The headers' bloom filters rule out most log queries, and one query serves the others.

Everything comes from the service's own node, and contract state is never cached. A head that does not extend the cached
blocks discards them. On a chain without such slots, and while the node is behind, every request goes to the node.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.chain.calls import LATEST, build_header_call, parse_header
from zarathustra.chain.events.activity import list_addresses
from zarathustra.chain.events.blooms import may_contain_any, parse_bloom
from zarathustra.chain.events.logs import SHORTEST_CUT, Log, LogFilter, parse_log
from zarathustra.chain.nodes.answers import Parse, keep
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data
from zarathustra.chain.nodes.rpc import Call, Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Retry
from zarathustra.core.reorgs import Header
from zarathustra.core.slots import ARRIVAL_SECONDS, SLOT_SECONDS, adjust_arrival, follows_slots, is_late
from zarathustra.core.types import Address, BlockNumber
from zarathustra.system.loop_clock import get_time

KEPT_BLOCKS: Final = 8  # more than readers ask for again at each block, and a range that every provider accepts
PUNCTUAL_HEADS: Final = 3  # in a row, before the chain is believed to have slots
GRACE_SECONDS: Final = 2.0  # the cache outlives the time of the next poll, so that readers do not race that poll
UNPRUNED_BLOCKS: Final = 256  # nodes keep logs for thousands of blocks at least
FULL_BLOOM: Final = -1  # has every bit


class _MissError(Exception):
    """The cache cannot answer a call."""


@dataclass(eq=False)
class _Block:
    """A cached block. `logs` has the node's JSON for each log of the deployment, once a query has found any."""

    header: Header
    response: Any
    bloom: int
    logs: Mapping[Log, Any] | None = None
    empty_at: Header | None = None  # the head at which a query found none; the node may index them later
    is_cacheable: bool = True  # whether its logs are


class RecentBlocks(Rpc):
    """An `Rpc` wrapper that answers from the latest blocks. The service's block clock must call `poll_head`."""

    def __init__(self, rpc: Rpc, deployment: Deployment, now_ms: Callable[[], int]) -> None:
        self.keeps_all_logs = rpc.keeps_all_logs
        self._rpc = rpc
        self._addresses = list_addresses(deployment)
        self._now_ms = now_ms
        self._blocks: list[_Block] = []  # each is the parent of the next
        self._punctual_heads = 0
        self._arrival_s = ARRIVAL_SECONDS
        self._late_blocks = 0  # in a row, since the estimate of their arrival last changed
        self._missed_at_s = 0.0  # the Unix time of the last poll that found no new block
        self._due_at = 0.0  # the event loop's time at which the next block should have arrived
        self._required = BlockNumber(0)
        self._reading_logs = asyncio.Lock()

    async def poll_head(self) -> Header:
        """Fetch the latest block from the node. Raises Retry."""
        polled_at_s = self._now_ms() / 1_000
        block: _Block = await self._rpc.call("eth_getBlockByNumber", LATEST, False, parse=_parse_block)
        if all(block.header != known.header for known in self._blocks):
            self._accept_head(block, polled_at_s)
        else:
            self._missed_at_s = polled_at_s
        return block.header

    def get_slot_wait(self) -> float | None:
        """Return the seconds until the next block is due, which is negative if it is late, or None without slots."""
        is_private = self.keeps_all_logs  # its node is free to ask, and may mine at any time
        return None if is_private or self._punctual_heads < PUNCTUAL_HEADS else self._due_at - get_time()

    def may_have_pruned(self, number: BlockNumber) -> bool:
        """Return whether a block is old enough for the node to have deleted its logs."""
        return self.get_slot_wait() is None or number < self._blocks[-1].header.number - UNPRUNED_BLOCKS

    def require_block(self, number: BlockNumber) -> None:
        """Require that reads of the latest state come from a node that has this block."""
        self._required = number
        self._rpc.require_block(number)

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        """Make one JSON-RPC call, unless the cache can answer it."""
        cached = await self._try_cache([Call(method, params, parse)])
        return cached[0] if cached else await self._rpc.call(method, *params, parse=parse)

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        """Answer all calls from the cache, or else send all, because a batch may rely on reaching a single node."""
        return await self._try_cache(calls) or await self._rpc.call_many(calls)

    def _accept_head(self, block: _Block, polled_at_s: float) -> None:
        head, now_s = block.header, self._now_ms() / 1_000
        last = self._blocks[-1].header if self._blocks else None
        self._punctual_heads = self._punctual_heads + 1 if last and follows_slots(last, head, now_s) else 0
        if self.get_slot_wait() is not None:
            self._note_arrival(missed_s=self._missed_at_s - head.timestamp_s, found_s=polled_at_s - head.timestamp_s)
        self._due_at = get_time() + head.timestamp_s + SLOT_SECONDS + self._arrival_s - now_s
        ancestors = self._blocks if last and last.block_hash == head.parent_hash else []
        self._blocks = [*ancestors, block][-KEPT_BLOCKS:]

    def _note_arrival(self, *, missed_s: float, found_s: float) -> None:
        before_s = self._arrival_s
        self._arrival_s = adjust_arrival(before_s, missed_s=missed_s, found_s=found_s, late_before=self._late_blocks)
        is_run = is_late(before_s, missed_s=missed_s) and self._arrival_s == before_s
        self._late_blocks = self._late_blocks + 1 if is_run else 0

    async def _try_cache(self, calls: Sequence[Call]) -> list[Any] | None:
        blocks, wait = self._blocks, self.get_slot_wait()
        if wait is None or wait < -GRACE_SECONDS or blocks[-1].header.number < self._required:
            return None
        with suppress(_MissError, Retry):  # a caller that rejects our result gets the node's, with failover
            return [call.parse(await self._answer(call, blocks)) for call in calls]
        return None

    async def _answer(self, call: Call, blocks: Sequence[_Block]) -> Any:
        match call.method, call.params:
            case "eth_getBlockByNumber", (name, False):
                return blocks[_find_index(name, blocks)].response
            case "eth_getLogs", ({"address": [*addresses], "topics": [[*events], *others], **span},):
                log_filter = LogFilter(
                    tuple(Address(parse_data(address)) for address in addresses),
                    tuple(map(parse_data, events)),
                    tuple(topic and parse_data(topic) for topic in others),
                )
                first, last = (_find_index(span.get(end), blocks) for end in ("fromBlock", "toBlock"))
                if {*log_filter.addresses} <= {*self._addresses}:
                    return await self._find_logs(log_filter, blocks[first : last + 1], blocks)
        raise _MissError

    async def _find_logs(self, log_filter: LogFilter, wanted: Sequence[_Block], blocks: Sequence[_Block]) -> list[Any]:
        candidates = [block for block in wanted if log_filter.may_match(block.bloom)]
        async with self._reading_logs:
            unread = [block for block in blocks if self._needs_query(block, blocks[-1].header)]
            if all(block.is_cacheable for block in candidates) and any(block in unread for block in candidates):
                await self._read_logs(unread, blocks[-1].header)
        if not all(block.is_cacheable for block in candidates):
            raise _MissError
        return [item for block in candidates for log, item in (block.logs or {}).items() if log_filter.matches(log)]

    def _needs_query(self, block: _Block, head: Header) -> bool:
        is_known = bool(block.logs) or block.empty_at == head
        return block.is_cacheable and not is_known and may_contain_any(block.bloom, self._addresses)

    async def _read_logs(self, blocks: Sequence[_Block], head: Header) -> None:
        """Cache the deployment's logs in these blocks. After any doubt, leave them to the readers' own queries."""
        logs = None
        with suppress(Retry):
            logs = await self._fetch_logs(blocks[0].header.number, blocks[-1].header)
        for block in blocks:
            own = {log: item for log, item in (logs or {}).items() if log.block_number == block.header.number}
            is_same_fork = all(log.block_hash == block.header.block_hash and not log.is_removed for log in own)
            block.is_cacheable = logs is not None and is_same_fork
            block.logs, block.empty_at = own, head

    async def _fetch_logs(self, first: BlockNumber, last: Header) -> Mapping[Log, Any] | None:
        """Return the logs of a range, or None if the node is on another fork, is behind, or may have truncated them."""
        span = {"fromBlock": format_quantity(first), "toBlock": format_quantity(last.number)}
        query = {"address": list(map(format_data, self._addresses)), **span}
        header, items = await self._rpc.call_many([build_header_call(last.number), Call("eth_getLogs", (query,))])
        if header != last or not isinstance(items, list) or len(items) >= SHORTEST_CUT:
            return None
        return {parse_log(item): item for item in items}


def _parse_block(response: Any) -> _Block:
    header = parse_header(response)
    bloom = parse_bloom(response) or 0
    # A chain that does not fill its bloom filters must not seem to have no logs.
    is_doubtful = not bloom and response.get("transactions") != []
    return _Block(header, response, FULL_BLOOM if is_doubtful else bloom)


def _find_index(name: object, blocks: Sequence[_Block]) -> int:
    """Return the position of the block with this number or tag. Raises _MissError if it is not cached."""
    names = [format_quantity(block.header.number) for block in blocks]
    if name == LATEST:
        return len(blocks) - 1
    if name not in names:
        raise _MissError
    return names.index(name)
