"""Searches contract events by submission, account or operator."""

from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from itertools import dropwhile, takewhile
from typing import Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, decode_fact, decode_fact_of
from zarathustra.chain.calls import ViewCall, build_header_call, fetch_head, fetch_view
from zarathustra.chain.events.archive import OnGap, fetch_all_logs
from zarathustra.chain.events.logs import Log, LogFilter, Pace, Span, fetch_logs_between, scan_spans
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.digests import task_id
from zarathustra.core.errors import Retry
from zarathustra.core.events import (
    BondReturned,
    ClaimEntered,
    Credited,
    EntriesChosen,
    Fact,
    KeyAwaited,
    MetadataChanged,
    ModelRegistered,
    RewardPaid,
    RewardReturned,
    RewardWithheld,
    SubmissionCommitted,
    SubmissionReopened,
    SubmissionSettled,
    TaskSubmitted,
)
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.timeline import Seen
from zarathustra.core.types import Address, BlockNumber, Cid, OperatorId, ProjectId, SubmissionIndex, Wei

OPENINGS: Final = (0, 1)  # a submission's free tasks; each later task follows a `SubmissionReopened`
WORD: Final = 32
MS_PER_SECOND: Final = 1_000
OF_SUBMISSION: Final = (
    "SubmissionCommitted",
    "SubmissionRevealed",
    "HeadWaits",
    "SubmissionReopened",
    "SubmissionReturned",
    "SubmissionSettled",
)
OF_TASK: Final = ("TaskOpened", "TaskRejected", "TaskSubmitted", "TaskUnfinished", "TaskExpired")
OF_ACCOUNT: Final = ("Credited", "Withdrawn")
CLAIMS: Final = ("FeesClaimed", "FeesClaimedIn")  # in the first market, and in a later one
GRANTS: Final = ("KeyAwaited", "RewardWithheld", "RewardPaid")

Grant = KeyAwaited | RewardWithheld | RewardPaid


class MetadataVersion(NamedTuple):
    """A replacement of a project's metadata. `time` is the Unix time of its block."""

    cid: Cid
    time: int
    block: BlockNumber
    transaction_hash: bytes


class EventSearch:
    """Searches the event logs of one deployment. All methods raise Retry if no node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._deployment = deployment
        self._governance = deployment.get_contract(abi.GOVERNANCE)
        self._center = deployment.get_contract(abi.ATTESTATION_CENTER)
        self._markets = tuple(deployment.markets.values())
        self._pace = Pace()

    async def find_of_submission(
        self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber
    ) -> Sequence[Seen]:
        """Return the events of a submission and its tasks from block `first` to its verdict, in chain order."""
        market = self._deployment.get_market(project_id)
        logs, last = list[Log](), None
        async for span in self._iter_spans(market, OF_SUBMISSION, first, (_to_topic(project_id), _to_topic(index))):
            logs, last = [*logs, *span.logs], span.last
            if any(isinstance(self._decode(log), SubmissionSettled) for log in span.logs):
                break
        reopened = sum(isinstance(self._decode(log), SubmissionReopened) for log in logs)
        for opening in range(max(len(OPENINGS), reopened + 1)):
            task = task_id(self._deployment.chain_id, market.address, project_id, index, opening)
            logs += await self._scan(self._center, OF_TASK, first, (task,), last=last)
        return await self._decode_with_timestamps(logs)

    async def find_claim(self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber) -> int | None:
        """Return the number of the competition entry (claim) for which a submission was created, or None."""
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None:
            return None
        async for span in self._iter_spans(holdout, ("ClaimEntered",), first, (_to_topic(project_id),)):
            for fact in (_decode_as(ClaimEntered, holdout, log) for log in span.logs):
                if fact.index == index:
                    return fact.number
        return None

    async def find_registrations(self, project_id: ProjectId, author: Address, first: BlockNumber) -> list[bytes]:
        """Return the commitments that anybody has registered for an author in a competition since block `first`."""
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None:
            return []
        logs = await self._scan(
            holdout, ("ModelRegistered",), first, (_to_topic(project_id), author.rjust(WORD, b"\0"))
        )
        return [_decode_as(ModelRegistered, holdout, log).commitment for log in logs]

    async def count_entries(
        self, project_id: ProjectId, first: BlockNumber, *, is_by_invitation: bool
    ) -> dict[Address, int]:
        """Count each author's registered entries in a competition. An invited author's choice replaces the others."""
        holdout = self._deployment.find_holdout(project_id)
        if holdout is None:
            return {}
        topics = (_to_topic(project_id),)
        if is_by_invitation:
            logs = await self._scan(holdout, ("EntriesChosen",), first, topics)
            choices = (_decode_as(EntriesChosen, holdout, log) for log in logs)
            return {choice.author: len(choice.commitments) for choice in choices}
        logs = await self._scan(holdout, ("ModelRegistered",), first, topics)
        return Counter(_decode_as(ModelRegistered, holdout, log).author for log in logs)

    async def find_reward(self, project_id: ProjectId, index: SubmissionIndex, block: BlockNumber) -> Wei:
        """Return the reward that a submission was granted in the block that settled it; 0 if none was."""
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id), _to_topic(index))
        logs = await self._scan(market, GRANTS, block, topics, last=block)
        facts = map(self._decode, logs)
        return next((fact.amount for fact in facts if isinstance(fact, Grant)), Wei(0))

    async def find_returned_bond(
        self, project_id: ProjectId, index: SubmissionIndex, settled_at: BlockNumber
    ) -> Wei | None:
        """Return the part of a final submission's bond that was refunded, or None on contracts 0.1.0, which log none.

        The contract logs no refund if the whole bond is lost. The query therefore includes the verdict's event, so that
        a node without this block's logs raises Retry, instead of reporting a total loss.
        """
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id), _to_topic(index))
        if market.abi.find_event("BondReturned") is None:
            return None
        logs = await self._scan(market, ("SubmissionSettled", "BondReturned"), settled_at, topics, last=settled_at)
        if not logs:
            raise Retry(Reason.RPC_ERROR, "the node lacks the event of the verdict", submission=index)
        return next((fact.amount for fact in map(self._decode, logs) if isinstance(fact, BondReturned)), Wei(0))

    async def sum_rewards_since(self, project_id: ProjectId, index: SubmissionIndex, settled_at: BlockNumber) -> int:
        """Return the rewards that a project has granted from a submission's verdict on, less those it has taken back.

        A reward can await its key, be withheld and be paid, with an event each. Those of earlier winners do not count.
        """
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id),)
        names = ("SubmissionSettled", "RewardReturned", *GRANTS)
        facts = map(self._decode, await self._scan(market, names, settled_at, topics))
        later = list(dropwhile(lambda fact: not (isinstance(fact, SubmissionSettled) and fact.index == index), facts))
        if not later:
            raise Retry(Reason.RPC_ERROR, "the node lacks the event of the verdict", submission=index)
        granted = {fact.index: fact.amount for fact in later if isinstance(fact, Grant) and fact.index >= index}
        return sum(granted.values()) - sum(fact.amount for fact in later if isinstance(fact, RewardReturned))

    async def is_reward_returned(self, project_id: ProjectId, index: SubmissionIndex, first: BlockNumber) -> bool:
        """Return whether a dispute or a missing key has taken back a reward that was withheld in block `first`."""
        market, topics = self._deployment.get_market(project_id), (_to_topic(project_id), _to_topic(index))
        async for span in self._iter_spans(market, ("RewardPaid", "RewardReturned"), first, topics):
            if span.logs:
                return not isinstance(self._decode(span.logs[0]), RewardPaid)
        return False

    async def find_commits(self, contributor: Address, first: BlockNumber) -> Sequence[SubmissionCommitted]:
        """Return an account's `SubmissionCommitted` events since block `first`."""
        topics = (None, None, contributor.rjust(WORD, b"\0"))
        logs = await self._fetch_archived(OF_SUBMISSION[:1], first, topics)
        return [fact for fact in map(self._decode, logs) if isinstance(fact, SubmissionCommitted)]

    async def find_metadata(self, project_id: ProjectId, first: BlockNumber) -> Cid | None:
        """Return the CID from a project's latest metadata change since block `first`, or None if there was none."""
        market, logs = self._deployment.get_market(project_id), await self._find_metadata_logs(project_id, first)
        return Cid(_decode_as(MetadataChanged, market, logs[-1]).metadata_cid) if logs else None

    async def find_metadata_versions(
        self, project_id: ProjectId, first: BlockNumber, *, only_latest: bool = False
    ) -> list[MetadataVersion]:
        """Return the replacements of a project's metadata since block `first`, oldest first."""
        logs = await self._find_metadata_logs(project_id, first, with_earlier=not only_latest)
        return [
            MetadataVersion(
                Cid(one.fact.metadata_cid), (one.time_ms or 0) // MS_PER_SECOND, one.block_number, one.transaction_hash
            )
            for one in (await self._decode_with_timestamps(logs[-1:] if only_latest else logs) if logs else ())
            if isinstance(one.fact, MetadataChanged) and one.block_number
        ]

    async def _find_metadata_logs(
        self, project_id: ProjectId, first: BlockNumber, *, with_earlier: bool = False
    ) -> list[Log]:
        market = self._deployment.get_market(project_id)
        event, topics = market.abi.get_event("MetadataChanged"), (_to_topic(project_id),)
        view, logs = ViewCall(market, "metadataChangedAt", (project_id,)), list[Log]()
        if view.function not in market.abi.functions:  # before contracts 0.5.0
            logs += await self._scan(market, (event.name,), first, topics)
        elif (block := view.parse(await fetch_view(self._rpc, view))[0]) >= max(first, 1):
            if with_earlier and block > first:
                logs += await self._scan(market, (event.name,), first, topics, last=BlockNumber(block - 1))
            log_filter = LogFilter((market.address,), (event.hash,), topics)
            logs += await fetch_logs_between(self._rpc, log_filter, block, block, expected=event.name)
        return logs

    async def find_payments(
        self, account: Address, first: BlockNumber, *, on_gap: OnGap | None = None
    ) -> Sequence[Seen]:
        """Return an account's `Credited` and `Withdrawn` events in all markets since block `first`."""
        topics = (account.rjust(WORD, b"\0"),)
        return await self._decode_with_timestamps(await self._fetch_archived(OF_ACCOUNT, first, topics, on_gap))

    async def find_verdicts(self, project_id: ProjectId, first: BlockNumber, last: BlockNumber) -> list[Fact]:
        """Return a project's `SubmissionSettled` and `RewardReturned` events. A pruned node omits the oldest ones."""
        market = self._deployment.get_market(project_id)
        events = tuple(market.abi.get_event(name).hash for name in ("SubmissionSettled", "RewardReturned"))
        log_filter = LogFilter((market.address,), events, (_to_topic(project_id),))
        logs = await fetch_all_logs(self._rpc, log_filter, first, on_gap=lambda _blocks: None, last=last)
        return list(map(self._decode, logs))

    async def is_slashed(self, operator: OperatorId, since: int = 0) -> bool:
        """Return whether an operator was slashed in block `since` or later."""
        first = BlockNumber(max(since, self._deployment.deployed_at))
        topics = (operator.rjust(WORD, b"\0"),)
        return bool(await self._scan(self._governance, ("OperatorSlashed",), first, topics))

    async def find_settled(self, first: BlockNumber, last: BlockNumber) -> Sequence[TaskSubmitted]:
        """Return the `TaskSubmitted` events, one for each approved evaluation, in blocks `first` to `last`."""
        logs = await self._scan(self._center, ("TaskSubmitted",), first, last=last)
        return [_decode_as(TaskSubmitted, self._center, log) for log in logs]

    async def find_fees(self, operator: OperatorId, first: BlockNumber, last: BlockNumber) -> Sequence[Credited]:
        """Return the credits that an operator's fee claims produced in blocks `first` to `last`."""
        topic = operator.rjust(WORD, b"\0")
        claims = await self._scan(self._center, ("FeesClaimed",), first, (topic,), last=last)
        for market in self._deployment.later_markets:
            claims += await self._scan(
                self._center, ("FeesClaimedIn",), first, (_to_topic(market.number), topic), last=last
            )
        return [fee for claim in claims for fee in await self._find_credits(claim)]

    async def _find_credits(self, claim: Log) -> list[Credited]:
        """Return the `Credited` events that resulted from one collection of an operator's fees.

        These are the events that follow the log `claim` in its transaction, up to the next fee collection.
        """
        block = claim.block_number
        claims = await self._scan(self._center, CLAIMS, block, last=block)
        credited = [log for one in self._markets for log in await self._scan(one, ("Credited",), block, last=block)]
        later = sorted(
            (log for log in claims + credited if log.log_index > claim.log_index), key=lambda log: log.log_index
        )
        paid = takewhile(lambda log: log not in claims and log.transaction_hash == claim.transaction_hash, later)
        return [fact for fact in map(self._decode, paid) if isinstance(fact, Credited)]

    async def _fetch_archived(
        self, events: Collection[str], first: BlockNumber, topics: tuple[bytes | None, ...], on_gap: OnGap | None = None
    ) -> list[Log]:
        """Return the logs of the named events from every market. Each has its own cache, which outlasts an upgrade."""
        later = {market.number: market.deployed_at for market in self._deployment.later_markets}
        logs = list[Log]()
        for number, market in self._deployment.markets.items():
            log_filter = LogFilter((market.address,), tuple(market.abi.get_event(name).hash for name in events), topics)
            logs += await fetch_all_logs(self._rpc, log_filter, max(first, later.get(number, first)), on_gap=on_gap)
        return logs

    async def _scan(
        self,
        contract: Contract,
        events: Collection[str],
        first: BlockNumber,
        topics: tuple[bytes | None, ...] = (),
        *,
        last: BlockNumber | None = None,
    ) -> list[Log]:
        """Return a contract's logs of the named events, up to `last` or the latest block. Unknown names are ignored."""
        return [log async for span in self._iter_spans(contract, events, first, topics, last) for log in span.logs]

    async def _iter_spans(
        self,
        contract: Contract,
        events: Collection[str],
        first: BlockNumber,
        topics: tuple[bytes | None, ...],
        last: BlockNumber | None = None,
    ) -> AsyncIterator[Span]:
        hashes = tuple(entry.hash for entry in contract.abi.events.values() if entry.name in events)
        log_filter = LogFilter((contract.address,), hashes, topics)
        last = (await fetch_head(self._rpc)).number if last is None else last
        async for span in scan_spans(self._rpc, log_filter, first, last, pace=self._pace):
            yield span

    async def _decode_with_timestamps(self, logs: Iterable[Log]) -> Sequence[Seen]:
        ordered = sorted(logs, key=lambda log: (log.block_number, log.log_index))
        numbers = sorted({log.block_number for log in ordered})
        headers: list[Header | None] = await self._rpc.call_many([build_header_call(number) for number in numbers])
        times = {header.number: header.timestamp_s for header in headers if header is not None}
        if len(times) < len(numbers):
            raise Retry(Reason.RPC_ERROR, "the node has a block's events but not its header")
        return [
            Seen(self._decode(log), MS_PER_SECOND * times[log.block_number], log.transaction_hash, log.block_number)
            for log in ordered
        ]

    def _decode(self, log: Log) -> Fact:
        contracts = (self._governance, self._center, *self._markets)
        contract = next(contract for contract in contracts if contract.address == log.address)
        return decode_fact(contract.abi.events[log.topics[0]], log.topics, log.data)


def _decode_as[F](fact_class: type[F], contract: Contract, log: Log) -> F:
    return decode_fact_of(fact_class, contract.abi.events[log.topics[0]], log.topics, log.data)


def _to_topic(number: int) -> bytes:
    return number.to_bytes(WORD, "big")
