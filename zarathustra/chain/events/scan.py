"""The indexer's chain reader: block headers, and decoded contract events with their positions."""

from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.calls import (
    FINALIZED,
    ViewCall,
    build_header_call,
    fetch_head,
    fetch_header,
    fetch_views,
    parse_header,
)
from zarathustra.chain.events.blooms import parse_bloom
from zarathustra.chain.events.facts import DecodeFact, build_fact_decoder
from zarathustra.chain.events.logs import (
    Log,
    LogFilter,
    Pace,
    SuspectEmptyLogs,
    build_block_call,
    build_range_call,
    fetch_logs_of_block,
    scan_spans,
)
from zarathustra.chain.events.receipts import fetch_logs_in_receipts
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call, Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.stored import StoredTask
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Retry
from zarathustra.core.events import (
    ChainEvent,
    ConflictProven,
    DisputeResolved,
    Fact,
    PerformerGuilty,
    SeedFixed,
    TaskDisputed,
    TaskExpired,
    TaskOpened,
    TaskRejected,
    TaskSubmitted,
    TaskUnfinished,
)
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Block, Header, TimedRecord
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import Address, BlockHash, BlockNumber, ProjectId, TaskId

NO_PROJECT: Final = ProjectId(0)
MAX_REMEMBERED_BLOOMS: Final = 1_000  # more blocks than the follower processes in one pass
MAX_REMEMBERED_TASKS: Final = 10_000  # the oldest are evicted; flooding the cache costs a task each


class ScannedSpan(NamedTuple):
    """The event records of a finalized block range that ends with block `last`."""

    last: Header
    records: tuple[TimedRecord, ...]


class Survey(NamedTuple):
    """One node's headers for a follower's tip and target, and the recent blocks in which it has events."""

    tip: Header
    target: Header
    active: frozenset[BlockNumber]


class ChainScanner:
    """Reads block headers and the contract events of one deployment, for the indexer.

    It only keeps caches: each task's project, recent bloom filters, and the provider's range limit.
    """

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self.deployment = deployment
        self._rpc = rpc
        self._decoders = _build_decoders(deployment)
        topics = {topic for decoders in self._decoders.values() for topic in decoders}
        self._filter = LogFilter(tuple(self._decoders), tuple(sorted(topics)))
        self._center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._pace = Pace()
        self._projects = BoundedDict[TaskId, ProjectId](MAX_REMEMBERED_TASKS)
        self._blooms = BoundedDict[BlockHash, int](MAX_REMEMBERED_BLOOMS)

    async def fetch_headers(self, numbers: Sequence[BlockNumber]) -> Sequence[Header]:
        """Return the canonical headers with these numbers. Raises Retry(STALE_HEAD) if no node has one of them."""
        return await self._rpc.call_many([self._build_header_call(number) for number in numbers])

    async def fetch_latest(self) -> Header:
        """Return the header of the latest block."""
        return await fetch_head(self._rpc)

    async def fetch_final(self) -> Header | None:
        """Return the header of the latest finalized block, or None if the node reports none.

        A new chain has no finalized block yet, and some nodes never report one. They return null or an error.
        """
        try:
            return await fetch_header(self._rpc, FINALIZED)
        except Retry as error:
            if error.reason is not Reason.RPC_ERROR:
                raise
            return None

    async def fetch_survey(self, first: BlockNumber, tip: BlockNumber, target: BlockNumber) -> Survey:
        """Find the blocks with events from `first` to `target`, with three calls in one batch."""
        calls = [*map(self._build_header_call, (target, tip)), build_range_call(self._filter, first, target)]
        new, old, logs = await self._rpc.call_many(calls)
        return Survey(old, new, frozenset(log.block_number for log in logs))

    async def fetch_blocks(self, headers: Sequence[Header]) -> Sequence[Block]:
        """Fetch the events of these blocks. Raises Retry(RPC_ERROR) if a block was reorged in the meantime."""
        blooms = [self._blooms.get(header.block_hash) for header in headers]
        calls = [
            build_block_call(self._filter, header.block_hash, bloom, is_doubt_raised=False)
            for header, bloom in zip(headers, blooms, strict=True)
        ]
        found = await self._rpc.call_many(calls)
        return [
            Block(header, await self._read_events(await self._recheck_empty_block(header) if logs is None else logs))
            for header, logs in zip(headers, found, strict=True)
        ]

    async def _recheck_empty_block(self, header: Header) -> tuple[Log, ...]:
        """Double-check a block that returned no logs despite its bloom filter: try other nodes, then its receipts."""
        bloom = self._blooms[header.block_hash]
        try:
            return await fetch_logs_of_block(self._rpc, self._filter, header.block_hash, bloom)
        except SuspectEmptyLogs:
            return await fetch_logs_in_receipts(self._rpc, self._filter, header.block_hash, bloom)

    async def scan_final(self, first: BlockNumber, last: BlockNumber) -> AsyncGenerator[ScannedSpan, None]:
        """Yield the events of finalized blocks `first` to `last` by ranges, without fetching every header."""
        async for span in scan_spans(self._rpc, self._filter, first, last, pace=self._pace):
            events = await self._read_events(span.logs)
            times = await self._fetch_times(span.logs)
            (header,) = await self.fetch_headers([span.last])
            yield ScannedSpan(header, tuple([TimedRecord(event, times[event.block_hash]) for event in events]))

    async def _read_events(self, logs: Iterable[Log]) -> tuple[ChainEvent, ...]:
        """Decode logs one by one in order, because `TaskOpened` gives the project of the task's later events."""
        return tuple([await self._read_event(log) for log in logs])

    async def _read_event(self, log: Log) -> ChainEvent:
        decode_fact = self._decoders[log.address].get(log.topics[0])
        if decode_fact is None:  # the filter also matches another contract's event signature at this address
            raise Retry(Reason.RPC_ERROR, "node sent a log of an unknown event")

        fact = decode_fact(log.topics, log.data)
        return ChainEvent(
            chain_id=self.deployment.chain_id,
            block_number=log.block_number,
            block_hash=log.block_hash,
            transaction_hash=log.transaction_hash,
            log_index=log.log_index,
            project_id=await self._find_project(fact),
            fact=fact,
        )

    async def _find_project(self, fact: Fact) -> ProjectId:
        match fact:
            case TaskOpened():
                self._projects[fact.task_id] = fact.project_id
                return fact.project_id
            case (
                SeedFixed()
                | TaskSubmitted()
                | TaskRejected()
                | PerformerGuilty()
                | TaskUnfinished()
                | TaskExpired()
                | TaskDisputed()
                | DisputeResolved()
                | ConflictProven()
            ):
                return await self._find_project_of_task(fact.task_id)
            case _:
                return getattr(fact, "project_id", NO_PROJECT)

    async def _find_project_of_task(self, task_id: TaskId) -> ProjectId:
        """Return a task's project. The task id commits to the project, so the result is the same on every fork."""
        known = self._projects.get(task_id)
        if known is not None:
            return known

        head = await fetch_head(self._rpc)
        view = ViewCall(self._center, "getTask", (task_id,))
        answers = await fetch_views(self._rpc, head.block_hash, [view])
        stored = view.parse_struct(answers[0], StoredTask)
        if stored.status is TaskStatus.NONE:  # the task's block was reorged after we read its log
            raise Retry(Reason.RPC_ERROR, "the node does not know the task", task_id=task_id.hex())
        self._projects[task_id] = stored.project_id
        return stored.project_id

    async def _fetch_times(self, logs: Iterable[Log]) -> Mapping[BlockHash, int]:
        """Return the timestamp of each log's block. Headers are only fetched if the logs do not include it."""
        known = {log.block_hash: log.timestamp_s for log in logs if log.timestamp_s}
        unknown = sorted({log.block_hash for log in logs} - known.keys())
        headers = await self._rpc.call_many([_build_block_call(block_hash) for block_hash in unknown])
        return known | {header.block_hash: header.timestamp_s for header in headers}

    def _build_header_call(self, number: BlockNumber) -> Call:
        """Build the call for the header of a block that must exist, and cache its bloom filter."""
        call = build_header_call(number)

        def parse(answer: Any) -> Header:
            header: Header | None = call.parse(answer)
            if header is None:
                raise Retry(Reason.STALE_HEAD, "node lacks a block", number=number)
            if (bloom := parse_bloom(answer)) is not None:  # without one, an empty list of logs cannot be checked
                self._blooms[header.block_hash] = bloom
            return header

        return call._replace(parse=parse)


def _build_block_call(block_hash: BlockHash) -> Call:
    """Build the call that fetches a block header by hash."""

    def parse(answer: Any) -> Header:
        header = parse_header(answer)
        if header.block_hash != block_hash:
            raise Retry(Reason.RPC_ERROR, "the node returned the wrong block", asked=block_hash.hex())
        return header

    return Call("eth_getBlockByHash", (format_data(block_hash), False), parse)


def _build_decoders(deployment: Deployment) -> Mapping[Address, Mapping[bytes, DecodeFact]]:
    """Build the decoders of indexed events, by contract address and topic. Role and token events are skipped."""
    names = (abi.ADMINISTRATION, abi.GOVERNANCE, abi.ATTESTATION_CENTER)
    contracts = (*map(deployment.get_contract, names), *deployment.markets.values(), *deployment.holdouts.values())
    return {
        contract.address: {
            topic: build_fact_decoder(entry)
            for topic, entry in contract.abi.events.items()
            if entry.name in abi.FACT_CLASSES
        }
        for contract in contracts
    }
