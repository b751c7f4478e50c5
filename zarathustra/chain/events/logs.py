"""`eth_getLogs` queries by block range or block hash, which adapt to each provider's limits.

A pruned node keeps all headers, but may silently return no logs, or only some, for an old range. To detect that, each
range query is batched with a pruning probe: a query for the logs of a *witness*, the first block in the range whose
header shows that it has logs. A private chain never prunes, and most of its blocks are empty, so it gets no probe.
"""

import re
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from zarathustra.chain.events.blooms import may_contain_any
from zarathustra.chain.nodes.answers import KEEP_LOGS, HistoryPruned, Refused
from zarathustra.chain.nodes.quantities import (
    format_data,
    format_quantity,
    parse_data,
    parse_field,
    parse_items,
    parse_quantity,
)
from zarathustra.chain.nodes.rpc import MAX_BATCH, Call, Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockHash, BlockNumber

FIRST_SPAN: Final = 1_000  # most providers accept a range of this many blocks
MAX_SPAN: Final = 10_000
FEW_LOGS: Final = 2_000  # with fewer logs, try a longer range; providers stop at 10,000
FORGET_AFTER: Final = 64  # successful ranges until a rejected length is tried again
SHORTEST_CUT: Final = 100  # no known provider silently truncates a response with fewer logs
MAX_TIMEOUTS: Final = 3  # consecutive timeouts before a scan gives up
TIMEOUT_DIVISOR: Final = 16  # of a private chain's range, so that MAX_TIMEOUTS reduce a year to 2,000 blocks

_NARROWING: Final = frozenset({Reason.RPC_ERROR, Reason.RPC_TIMEOUT})
# Matches "Please specify an address in your request". A false match only disables the pruning probe for a while.
_ADDRESS_WORD: Final = re.compile(r"\baddress", re.IGNORECASE)


class Log(NamedTuple):
    """An event log as returned by a node.

    `timestamp_s` is the block's time, or None if the node does not include it. `is_removed` is set by some nodes for
    the logs of a block that was reorged.
    """

    address: Address
    topics: tuple[bytes, ...]
    data: bytes
    block_number: BlockNumber
    block_hash: BlockHash
    transaction_hash: bytes
    log_index: int
    timestamp_s: int | None = None
    is_removed: bool = False


@dataclass(frozen=True)
class LogFilter:
    """A log filter: any of `addresses`, any of `first_topics`, and then `next_topics`, where None is a wildcard."""

    addresses: tuple[Address, ...]
    first_topics: tuple[bytes, ...]
    next_topics: tuple[bytes | None, ...] = ()

    def to_json(self) -> dict[str, Any]:
        addresses = [format_data(address) for address in self.addresses]
        first = [format_data(topic) for topic in self.first_topics]
        others = [topic and format_data(topic) for topic in self.next_topics]
        return {"address": addresses, "topics": [first, *others]}

    def may_match(self, bloom: int) -> bool:
        """Return whether a block with this bloom filter may contain matching logs."""
        return (
            may_contain_any(bloom, self.addresses)
            and may_contain_any(bloom, self.first_topics)
            and all(may_contain_any(bloom, [topic]) for topic in self.next_topics if topic is not None)
        )

    def matches(self, log: Log) -> bool:
        """Return whether a log matches this filter."""
        first, *rest = log.topics or (b"",)
        is_next = all(wanted in (None, found) for wanted, found in zip(self.next_topics, rest, strict=False))
        is_long = len(rest) >= len(self.next_topics)
        return log.address in self.addresses and first in self.first_topics and is_long and is_next


class SuspectEmptyLogs(Retry):
    """A node returned no logs for a block whose bloom filter suggests that it has some."""


class Span(NamedTuple):
    """The logs of blocks `first` to `last`, in chain order."""

    first: BlockNumber
    last: BlockNumber
    logs: tuple[Log, ...]


@dataclass
class Pace:
    """Adaptive block range size for log queries. Keep one per reader, so that it remembers the provider's limit."""

    length: int = FIRST_SPAN
    is_witnessed: bool = True  # whether to probe for pruning; some providers reject queries without an address
    quiet: range = range(0)  # blocks known to have no logs, so their headers are not fetched again
    _ceiling: int | None = None  # the most recently rejected length, which is also the shortest
    _served: int = 0  # successful ranges since the last rejection

    def shrink_range(self, length: int) -> None:
        """Halve the range size after the provider rejected a range of `length` blocks."""
        self._ceiling = length
        self._served = 0
        self.length = max(1, length // 2)

    def disable_pruning_probe(self) -> None:
        """Stop checking for pruned logs for a while, because the provider rejects the extra query."""
        self.is_witnessed = False
        self._served = 0

    def note_success(self, log_count: int) -> None:
        """Double the range size if a query returned few logs, but stay below any recently rejected size."""
        self._served += 1
        if self._served >= FORGET_AFTER:
            self._ceiling = None
            self.is_witnessed = True
        if log_count < FEW_LOGS and (self._ceiling is None or 2 * self.length < self._ceiling):
            self.length = min(2 * self.length, MAX_SPAN)


async def fetch_logs_of_block(
    rpc: Rpc, log_filter: LogFilter, block_hash: BlockHash, bloom: int | None = None
) -> tuple[Log, ...]:
    """Return a block's matching logs in order. Raises Retry(RPC_ERROR) if the node does not know the block.

    If the header's `bloom` suggests matching logs, an empty result causes a failover. Raises SuspectEmptyLogs if every
    endpoint returns an empty result.
    """
    (logs,) = await rpc.call_many([build_block_call(log_filter, block_hash, bloom)])
    return logs  # type: ignore[no-any-return]


def build_block_call(
    log_filter: LogFilter, block_hash: BlockHash, bloom: int | None, *, is_doubt_raised: bool = True
) -> Call:
    """Build the `eth_getLogs` call for one block.

    If the result is empty although the block's `bloom` filter matches, the call raises SuspectEmptyLogs. With
    `is_doubt_raised=False`, its result is None instead.
    """

    def parse(answer: Any) -> tuple[Log, ...] | None:
        logs = _parse_logs(answer, log_filter, lambda log: log.block_hash == block_hash)
        if logs or bloom is None or not log_filter.may_match(bloom):
            return logs
        if not is_doubt_raised:
            return None
        raise SuspectEmptyLogs(
            Reason.RPC_ERROR, "the block's bloom matches, but no logs were returned", block=block_hash.hex()
        )

    return Call("eth_getLogs", ({**log_filter.to_json(), "blockHash": format_data(block_hash)},), parse)


async def fetch_logs_between(
    rpc: Rpc,
    log_filter: LogFilter,
    first: BlockNumber,
    last: BlockNumber,
    *,
    witness: BlockHash | None = None,
    expected: str | None = None,
) -> tuple[Log, ...]:
    """Fetch the logs of blocks `first` to `last` in one request. Raises Retry(RPC_ERROR) if the range is too large.

    Raises Retry(STALE_HEAD) if the node does not have block `last` yet, because it would silently omit those logs.
    Raises HistoryPruned if it has no logs for `witness`, a block known to have some. If an event named `expected` must
    be in the range, an empty result raises Retry(RPC_ERROR).
    """
    asked = build_range_call(log_filter, first, last, expected=expected)
    checks = [_build_block_exists_call(last), *([] if witness is None else [_build_pruning_probe(witness, first)])]
    *_, logs = await rpc.call_many([*checks, asked])  # one batch, so that the same node serves all calls
    return logs  # type: ignore[no-any-return]


def build_range_call(
    log_filter: LogFilter, first: BlockNumber, last: BlockNumber, *, expected: str | None = None
) -> Call:
    """Build the `eth_getLogs` call for a range. Batch it with a call that fails if the node lacks block `last`."""

    def parse(answer: Any) -> tuple[Log, ...]:
        logs = _parse_logs(answer, log_filter, lambda log: first <= log.block_number <= last)
        if expected is not None and not logs:
            cause = f"node lacks {expected}, because of a reorg or because it has pruned that block"
            raise Retry(Reason.RPC_ERROR, f"{cause}. {KEEP_LOGS}", block=first)
        return tuple([log for log in logs if not log.is_removed])

    span = {"fromBlock": format_quantity(first), "toBlock": format_quantity(last)}
    return Call("eth_getLogs", ({**log_filter.to_json(), **span},), parse)


def _build_block_exists_call(number: BlockNumber) -> Call:
    def parse(answer: Any) -> None:
        if answer is None:
            raise Retry(Reason.STALE_HEAD, "node lacks the last block of a range", number=number)

    return Call("eth_getBlockByNumber", (format_quantity(number), False), parse)


def _build_pruning_probe(witness: BlockHash, first: BlockNumber) -> Call:
    """Build a query that detects a pruned node: it asks for all logs of a block that is known to have some."""

    def parse(answer: Any) -> None:
        if answer in (None, []):
            raise HistoryPruned(first=first)

    return Call("eth_getLogs", ({"blockHash": format_data(witness)},), parse)


async def _find_block_with_logs(rpc: Rpc, first: BlockNumber, last: BlockNumber, pace: Pace) -> BlockHash | None:
    """Return the hash of the first block in a range that has any logs, or None.

    On a public chain nearly every block has logs, so the first request fetches only one header.
    """
    begin = pace.quiet.start if first in pace.quiet else first
    start, length = pace.quiet.stop if first in pace.quiet else first, 1
    while start <= last:
        numbers = range(start, min(start + length, last + 1))
        searches = [_build_has_logs_call(BlockNumber(number), last) for number in numbers]
        _, *found = await rpc.call_many([_build_block_exists_call(last), *searches])
        witness = next((block_hash for block_hash in found if block_hash is not None), None)
        if witness is not None:
            return witness  # type: ignore[no-any-return]
        start, length = numbers.stop, MAX_BATCH - 1
        pace.quiet = range(begin, start)
    return None


def _build_has_logs_call(number: BlockNumber, last: BlockNumber) -> Call:
    """Build a call that returns a block's hash if its bloom is not empty. A pruned block raises HistoryPruned."""

    def parse(answer: Any) -> BlockHash | None:
        if answer is None and number == last:  # part of a split batch has reached a node that lags
            raise Retry(Reason.STALE_HEAD, "node lacks the last block of a range", number=number)
        if answer is None:
            raise HistoryPruned(first=number)
        bloom = answer.get("logsBloom") if isinstance(answer, dict) else None
        if bloom is None or not any(parse_data(bloom)):
            return None
        return BlockHash(parse_data(parse_field(answer, "hash"), length=32))

    return Call("eth_getBlockByNumber", (format_quantity(number), False), parse)


def scan_spans(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, *, pace: Pace | None = None
) -> AsyncIterator[Span]:
    """Yield the logs of blocks `first` to `last` in consecutive ranges, adapting the range size to the provider.

    An error, a truncated response or a timeout halves the range, down to one block. Few logs double it. If a reorg
    happens during the scan, logs of the affected blocks may be missing or repeated. `pace` carries the range size over
    to the next scan. A private chain needs no `pace`, because each scan first asks it for the whole range.

    Raises Retry if even a single block is rejected, if no node is reachable or has the blocks, if all nodes rate-limit
    us, or after MAX_TIMEOUTS timeouts. Raises HistoryPruned if no node still has the old logs.
    """
    if rpc.keeps_all_logs:
        return _scan_private_chain(rpc, log_filter, first, last)
    return _scan_public_chain(rpc, log_filter, first, last, pace or Pace())


async def scan_unpruned_spans(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, *, pace: Pace
) -> AsyncIterator[Span]:
    """Yield logs as `scan_spans` does, but skip the blocks that the node has pruned.

    Use it only if recent logs are useful without the older ones. Raises HistoryPruned if even block `last` is pruned.
    """
    while first <= last:
        try:
            async for span in scan_spans(rpc, log_filter, first, last, pace=pace):
                yield span
                first = BlockNumber(span.last + 1)
        except HistoryPruned:
            oldest = await _find_oldest_block(rpc, log_filter, first, last, pace)
            if oldest == first:  # no block is left to skip, or the node contradicts itself
                raise
            first = oldest


async def _find_oldest_block(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, pace: Pace
) -> BlockNumber:
    """Return the oldest block of a range from which a scan can start, or else `last`.

    This is a binary search, because the error of `reth --full` does not name that block.
    """
    while first < last:
        middle = BlockNumber((first + last) // 2)
        try:
            await anext(scan_spans(rpc, log_filter, middle, last, pace=replace(pace)))
            last = middle
        except HistoryPruned:
            first = BlockNumber(middle + 1)
    return first


async def _scan_private_chain(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber
) -> AsyncIterator[Span]:
    """Scan a node that limits only the size of a response, so a rejected length says nothing about later blocks."""
    start, end, timeouts = first, last, 0
    while start <= last:
        length = end - start + 1
        try:
            logs = await fetch_logs_between(rpc, log_filter, start, end)
        except Retry as error:
            is_timeout = error.reason is Reason.RPC_TIMEOUT  # geth reads every block while it rebuilds its index
            if is_timeout:
                timeouts += 1
            if error.reason not in _NARROWING or end == start or timeouts > MAX_TIMEOUTS:
                raise
            end = BlockNumber(start + (length - 1) // (TIMEOUT_DIVISOR if is_timeout else 2))
            continue
        yield Span(start, end, logs)
        length *= 2 if len(logs) < FEW_LOGS else 1
        start, end, timeouts = BlockNumber(end + 1), BlockNumber(min(end + length, last)), 0


async def _scan_public_chain(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, pace: Pace
) -> AsyncIterator[Span]:
    start, timeouts = first, 0
    while start <= last:
        end = BlockNumber(min(start + pace.length - 1, last))
        try:
            logs = await _fetch_with_pruning_probe(rpc, log_filter, start, end, pace)
        except HistoryPruned:  # a shorter range would start at the same block
            raise
        except Retry as error:
            if error.reason is Reason.RPC_TIMEOUT:
                timeouts += 1
            if error.reason not in _NARROWING or end == start or timeouts > MAX_TIMEOUTS:
                raise
            pace.shrink_range(end - start + 1)
            continue
        pace.note_success(len(logs))
        yield Span(start, end, logs)
        start, timeouts = BlockNumber(end + 1), 0


async def _fetch_with_pruning_probe(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, pace: Pace
) -> tuple[Log, ...]:
    """Fetch a range's logs, with an extra query that detects a pruned node if the provider supports it."""
    needs_probe = pace.is_witnessed and rpc.may_have_pruned(first)
    witness = await _find_block_with_logs(rpc, first, last, pace) if needs_probe else None
    try:
        return await _fetch_untruncated(rpc, log_filter, first, last, witness)
    except Refused as error:
        if witness is None or not _ADDRESS_WORD.search(error.message):
            raise
    pace.disable_pruning_probe()
    return await _fetch_untruncated(rpc, log_filter, first, last, None)


async def _fetch_untruncated(
    rpc: Rpc, log_filter: LogFilter, first: BlockNumber, last: BlockNumber, witness: BlockHash | None
) -> tuple[Log, ...]:
    """Fetch a range's logs, and raise Retry(RPC_ERROR) if the node silently truncated them.

    After a long response, the range from its last log's block onwards is queried again, and must have no further logs.
    """
    logs = await fetch_logs_between(rpc, log_filter, first, last, witness=witness)
    if len(logs) < SHORTEST_CUT:
        return logs
    cut_at = logs[-1].block_number
    rest = await fetch_logs_between(rpc, log_filter, cut_at, last)
    if rest != tuple(log for log in logs if log.block_number == cut_at):
        raise Retry(
            Reason.RPC_ERROR, "the node truncated the logs of a block range", first=first, last=last, logs=len(logs)
        )
    return logs


def _parse_logs(answer: Any, log_filter: LogFilter, is_wanted: Callable[[Log], bool]) -> tuple[Log, ...]:
    """Parse, sort and deduplicate logs. A log that does not match the query raises Retry(RPC_ERROR)."""
    if not isinstance(answer, list):
        raise Retry(Reason.RPC_ERROR, "the node returned malformed logs", answer=repr(answer)[:80])

    logs = [parse_log(item) for item in answer]
    if not all(is_wanted(log) and log_filter.matches(log) for log in logs):
        raise Retry(Reason.RPC_ERROR, "the node returned logs that do not match the query")
    return tuple(sorted(set(logs), key=_position))


def parse_log(item: Any) -> Log:
    """Parse one JSON-RPC log object. Raises Retry(RPC_ERROR) if it is malformed."""
    topics = parse_items(item, "topics")
    time = item.get("blockTimestamp")
    return Log(
        Address(parse_data(parse_field(item, "address"), length=20)),
        tuple([parse_data(topic, length=32) for topic in topics]),
        parse_data(parse_field(item, "data")),
        BlockNumber(parse_quantity(parse_field(item, "blockNumber"), bits=64)),
        BlockHash(parse_data(parse_field(item, "blockHash"), length=32)),
        parse_data(parse_field(item, "transactionHash"), length=32),
        parse_quantity(parse_field(item, "logIndex"), bits=32),
        time if time is None or type(time) is int else parse_quantity(time, bits=64),  # geth 1.16.0 sends a number
        item.get("removed") is True,
    )


def _position(log: Log) -> tuple[int, int]:
    return log.block_number, log.log_index
