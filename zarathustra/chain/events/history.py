"""Reads data that the contracts emit only in events, such as CIDs and project terms.

Contract storage holds each event's block number and a hash of its data. One log query therefore finds the event, and
the hash verifies it without trusting the node. Project parameters never change, so they are cached.
"""

from collections.abc import AsyncIterator, Callable, Collection
from typing import Final, TypeVar

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, decode_fact_of
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.logs import Log, LogFilter, Pace, fetch_logs_between, scan_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import cid_hash
from zarathustra.core.errors import Retry
from zarathustra.core.events import (
    ProjectCreated,
    SubmissionCommitted,
    SubmissionRevealed,
    SubmissionSettled,
    TaskOpened,
)
from zarathustra.core.project import ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, Cid, ProjectId, SubmissionIndex, TaskId

MAX_REMEMBERED_PROJECTS: Final = 1_000  # the oldest are evicted; flooding the cache costs a project each
MAX_PREFETCHED: Final = 10_000  # logs; anybody can fill blocks with events

F = TypeVar("F")

IsStored = Callable[[ProjectParams], bool]
"""Returns whether project parameters match the contract's storage."""


class ChainHistory:
    """Looks up individual contract events. Methods raise Retry(RPC_ERROR) if the node lacks an expected event."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._pace = Pace()
        self._params = BoundedDict[ProjectId, ProjectParams](MAX_REMEMBERED_PROJECTS)
        self._prefetched = BoundedDict[tuple[object, ...], Log](MAX_PREFETCHED)

    async def fetch_params(self, project_id: ProjectId, created_at: BlockNumber, is_stored: IsStored) -> ProjectParams:
        """Return a project's parameters from its `ProjectCreated` event.

        The callback `is_stored` checks parameters against the contract's storage. Cached parameters are checked too,
        because after a reorg the same id may belong to another project.
        """
        known = self._params.get(project_id)
        if known is not None and is_stored(known):
            return known
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id),)
        fact = await self._fetch_event(market, ProjectCreated, created_at, topics, lambda one: is_stored(one.params))
        self._params[project_id] = fact.params
        return fact.params

    async def fetch_revealed(
        self, project_id: ProjectId, index: SubmissionIndex, block: BlockNumber, expected: bytes
    ) -> Cid:
        """Return the model CID that a submission revealed in `block`. `expected` is the CID's hash in storage."""
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id), _to_topic(index))
        fact = await self._fetch_event(
            market, SubmissionRevealed, block, topics, lambda one: cid_hash(Cid(one.parameters_cid)) == expected
        )
        return Cid(fact.parameters_cid)

    async def fetch_opened(self, task_id: TaskId, block: BlockNumber, root: bytes | None = None) -> TaskOpened:
        """Return a task's `TaskOpened` event, which must be in `block`. `root` is its input's hash in storage."""
        return await self._fetch_event(
            self._center, TaskOpened, block, (task_id,), lambda one: root in (None, one.input_root)
        )

    async def fetch_settled(
        self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber, last: BlockNumber
    ) -> SubmissionSettled:
        """Return a submission's `SubmissionSettled` event, which must be in blocks `first` to `last`."""
        topics = (_to_topic(project_id), _to_topic(index))
        market = self._deployment.get_market(project_id)
        async for fact in self._scan(market, SubmissionSettled, first, last, topics):
            return fact
        raise _missing_event_error("SubmissionSettled", last)

    def iter_committed(
        self, project_id: ProjectId, first: BlockNumber, last: BlockNumber
    ) -> AsyncIterator[SubmissionCommitted]:
        """Yield a project's `SubmissionCommitted` events in blocks `first` to `last`."""
        market = self._deployment.get_market(project_id)
        return self._scan(market, SubmissionCommitted, first, last, (_to_topic(project_id),))

    async def fetch_since(self, fact_class: type[F], project_id: ProjectId, first: BlockNumber) -> list[F]:
        """Return a project's events of one type, from block `first` to the latest block."""
        market, last = self._deployment.get_market(project_id), (await fetch_head(self._rpc)).number
        return [fact async for fact in self._scan(market, fact_class, first, last, (_to_topic(project_id),))]

    async def fetch_competitions_between(
        self, events: Collection[str], first: BlockNumber, last: BlockNumber
    ) -> list[ProjectId]:
        """Return the project id of each Holdout event with one of these names, in blocks `first` to `last`."""
        found = list[ProjectId]()
        for holdout in self._deployment.holdouts.values():
            hashes = tuple(topic for topic, entry in holdout.abi.events.items() if entry.name in events)
            async for log in self._scan_logs(holdout, hashes, first, last):
                found.append(ProjectId(int.from_bytes(log.topics[1], "big")))
        return found

    async def _scan(
        self,
        market: Contract,
        fact_class: type[F],
        first: BlockNumber,
        last: BlockNumber,
        topics: tuple[bytes, ...] = (),
    ) -> AsyncIterator[F]:
        """Yield a contract's decoded events of one type in blocks `first` to `last`."""
        entry = market.abi.get_event(fact_class.__name__)
        async for log in self._scan_logs(market, (entry.hash,), first, last, topics):
            yield decode_fact_of(fact_class, entry, log.topics, log.data)

    async def _scan_logs(
        self,
        market: Contract,
        hashes: tuple[bytes, ...],
        first: BlockNumber,
        last: BlockNumber,
        topics: tuple[bytes, ...] = (),
    ) -> AsyncIterator[Log]:
        log_filter = LogFilter((market.address,), hashes, topics)
        async for span in scan_spans(self._rpc, log_filter, first, last, pace=self._pace):
            for log in span.logs:
                yield log

    async def _fetch_event(
        self,
        contract: Contract,
        fact_class: type[F],
        block: BlockNumber,
        topics: tuple[bytes, ...],
        is_stored: Callable[[F], bool],
    ) -> F:
        """Return the event in `block` that has these topics and matches the contract's storage.

        The query also prefetches the block's other events of this type, which a burst of tasks needs next. Each is used
        once, and only if it still matches storage, so neither a reorg nor a false response sticks.
        """
        entry = contract.abi.get_event(fact_class.__name__)
        key = contract.address, block, entry.hash, *topics

        def take() -> F | None:
            log = self._prefetched.pop(key, None)
            fact = None if log is None else decode_fact_of(fact_class, entry, log.topics, log.data)
            return fact if fact is not None and is_stored(fact) else None

        if (fact := take()) is not None:
            return fact
        log_filter = LogFilter((contract.address,), (entry.hash,))
        for log in await fetch_logs_between(self._rpc, log_filter, block, block, expected=entry.name):
            self._prefetched[contract.address, block, *log.topics[: 1 + len(topics)]] = log
        if (fact := take()) is None:
            raise _missing_event_error(entry.name, block)
        return fact


def _to_topic(number: int) -> bytes:
    return number.to_bytes(32, "big")


def _missing_event_error(event: str, block: BlockNumber) -> Retry:
    return Retry(Reason.RPC_ERROR, f"node lacks {event}", block=block)
