"""Tracks backings: restaked funds, held by a stake source such as EigenLayer, that give operators voting power.

AvsGovernance never queries the source by itself. Somebody must call `readBacking` when the stake has changed, and
`slashBacking` after a slash. This module finds out which of those calls are due.
"""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, decode_event, load_abi
from zarathustra.chain.calls import LATEST, ViewCall, explain_reverts, fetch_head, fetch_views
from zarathustra.chain.events.logs import Log, LogFilter, Pace, scan_spans, scan_unpruned_spans
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.sending.gas_schedule import fetch_gas_limits
from zarathustra.chain.stored import OperatorRecord, OperatorStatus
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import FOREIGN_GAS_CAP, GasUse
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockHash, BlockNumber, Bps, OperatorId, Wei

VIEW_GAS: Final = 5_000_000  # for reading the source, which costs nothing; enough to compare 128 members
PAUSED: Final = "0x840a48d5"  # the selector of EigenLayer's error `CurrentlyPaused()`
EVENTS: Final = ("OperatorBacked", "BackingSlashed")
RECENT_BLOCKS: Final = 50_400  # a week of 12 s blocks
REORG_BLOCKS: Final = 128  # four epochs; Ethereum finalizes after two
# Any staker can change a backing by one wei in every block. Smaller changes than this part of an operator's votes wait
# until a seal is needed anyway, or keepers would pay for a reading and a seal each time.
URGENT_DIVISOR: Final = 100


@dataclass(frozen=True)
class Backing:
    """AvsGovernance's `Backing` struct: the account that restakes for an operator, and the voting power recorded."""

    account: Address
    votes: Wei
    rising: Wei  # becomes `votes` if a reading from `counts_from` on still finds it; 0 if no increase is waiting
    counts_from: BlockNumber


@dataclass(frozen=True)
class PendingSlash:
    """A slash of restaked funds that the stake source, such as EigenLayer, has not executed yet.

    `error` is the reason why `slashBacking` would fail now, or None if it would succeed.
    """

    operator: OperatorId
    account: Address
    case_id: bytes
    bps: Bps
    block: BlockNumber
    error: str | None = None


@dataclass(frozen=True)
class BackedOperator:
    """An operator that has restaked funds behind it.

    `stake` is the amount that the stake source, such as EigenLayer, reports now, or None if that call fails.
    """

    operator: OperatorId
    record: OperatorRecord
    backing: Backing
    stake: Wei | None
    has_pending_slash: bool = False

    def compute_drift(self, block: BlockNumber) -> int:
        """Return the operator's current restaked amount minus the amount that is recorded on chain.

        The result is 0 if the contract would not accept an update in `block`, for example because an increase is still
        in its waiting period.
        """
        votes, rising = self.backing.votes, self.backing.rising
        if self.stake is None or self.record.status is not OperatorStatus.ACTIVE:
            return 0
        if self.stake > votes and (self.has_pending_slash or (rising and block < self.backing.counts_from)):
            return 0
        return self.stake - votes

    def is_urgent(self, block: BlockNumber) -> bool:
        """Return whether the restaked amount has changed too much to wait for the next operator set snapshot."""
        return URGENT_DIVISOR * abs(self.compute_drift(block)) >= max(1, self.record.stake + self.backing.votes)


@dataclass(frozen=True)
class Backings:
    """All operators' restaked funds and pending slashes at one block.

    `source` is the contract that reports restaked funds, or the zero address if the network has none.
    """

    block: BlockNumber
    source: Address = ZERO_ADDRESS
    operators: tuple[BackedOperator, ...] = ()
    slashes: tuple[PendingSlash, ...] = ()

    def find(self, operator: OperatorId) -> BackedOperator | None:
        return next((one for one in self.operators if one.operator == operator), None)

    def list_slashes(self, operator: OperatorId) -> tuple[PendingSlash, ...]:
        return tuple(slash for slash in self.slashes if slash.operator == operator)

    def list_stale(self, *, is_sealing: bool) -> list[OperatorId]:
        """Return the operators whose restaked amount should be refreshed on chain with `readBacking`.

        If a new operator set is about to be sealed, any change counts. Otherwise only a large change does.
        """
        block = BlockNumber(self.block + 1)
        is_stale = BackedOperator.compute_drift if is_sealing else BackedOperator.is_urgent
        return [one.operator for one in self.operators if is_stale(one, block)]


class BackingTracker:
    """Tracks restaked funds and pending slashes. It reads logs, because no view function lists those slashes.

    Keepers execute a slash within minutes, so the first call reads only RECENT_BLOCKS. Each further call also reads
    one older range, in case the stake source has been failing for longer than that.
    """

    def __init__(self, rpc: Rpc, deployment: Deployment) -> None:
        self._rpc = rpc
        self._governance = deployment.get_contract(abi.GOVERNANCE)
        events = tuple(topic for topic, event in self._governance.abi.events.items() if event.name in EVENTS)
        self._filter = LogFilter((self._governance.address,), events)
        self._next_block = deployment.deployed_at
        self._skipped: range | None = None  # the old blocks that are still to be read
        self._pace = Pace()
        self._backed: set[OperatorId] = set()
        self._slashes: dict[PendingSlash, BlockNumber] = {}  # each with the last block in which it was seen pending

    async def fetch(self) -> Backings:
        """Return all operators' restaked funds and pending slashes at the latest block.

        Raises Retry if no RPC node responds. A failure of the external staking contract is reported in the result
        instead.
        """
        head = await fetch_head(self._rpc)
        source, by_slot = await fetch_backings(self._rpc, self._governance, head.block_hash)
        if source == ZERO_ADDRESS and not any(backing.votes for backing in by_slot.values()):
            return Backings(head.number)
        if "operatorAt" in self._governance.abi.functions:  # before contracts 0.5.0, only logs name the operators
            await self._scan_old_logs(head, by_slot)
        await self._scan_new_logs(head.number)
        slashes = await self._check_slashes(head.number) if source != ZERO_ADDRESS else ()
        debtors = {slash.account for slash in slashes}

        async def describe(operator: OperatorId, record: OperatorRecord) -> BackedOperator:
            backing = by_slot[record.slot]
            stake = await self._fetch_stake(source, backing.account)
            return BackedOperator(operator, record, backing, stake, backing.account in debtors)

        records = await self._fetch_records(head.block_hash)
        backed = [describe(operator, record) for operator, record in records.items() if record.slot in by_slot]
        return Backings(head.number, source, tuple(await asyncio.gather(*backed)), slashes)

    async def _scan_old_logs(self, head: Header, slots: Iterable[int]) -> None:
        """At first, skip the old blocks and read the operators from storage. Later, read one skipped range."""
        if self._skipped is None:
            views = [ViewCall(self._governance, "operatorAt", (slot,)) for slot in slots]
            responses = await fetch_views(self._rpc, head.block_hash, views)
            self._backed.update(view.parse(one)[0] for view, one in zip(views, responses, strict=True))
            self._skipped = range(self._next_block, head.number - RECENT_BLOCKS)
            self._next_block = BlockNumber(self._next_block + len(self._skipped))
        elif blocks := self._skipped[-self._pace.length :]:
            with suppress(Retry):  # a node without old logs must not stop the recent slashes
                async for span in scan_spans(
                    self._rpc, self._filter, BlockNumber(blocks[0]), BlockNumber(blocks[-1]), pace=Pace(len(blocks))
                ):
                    for log in span.logs:
                        self._apply_log(log)
                self._skipped = range(self._skipped.start, blocks.start)

    async def _scan_new_logs(self, head: BlockNumber) -> None:
        """Read the new logs. The last REORG_BLOCKS are read again each time."""
        needs_all_logs = self._skipped is None  # the operators were not read from storage
        scan = scan_spans if needs_all_logs else scan_unpruned_spans
        async for span in scan(self._rpc, self._filter, self._next_block, head, pace=self._pace):
            for log in span.logs:
                self._apply_log(log)
            self._next_block = BlockNumber(max(self._next_block, min(span.last + 1, head - REORG_BLOCKS)))

    def _apply_log(self, log: Log) -> None:
        event = decode_event(self._governance.abi.events[log.topics[0]], log.topics, log.data)
        operator, account = OperatorId(log.topics[1][-20:]), Address(log.topics[2][-20:])
        self._backed.add(operator)
        if "caseId" in event:
            slash = PendingSlash(operator, account, event["caseId"], event["bps"], log.block_number)
            self._slashes.setdefault(slash, log.block_number)

    async def _check_slashes(self, head: BlockNumber) -> tuple[PendingSlash, ...]:
        """Return the slashes that are still pending. Forget executed ones once no reorg can undo them."""
        pending = {}  # by case: after a reorganization, one slash has logs in two blocks
        for slash, seen_at in list(self._slashes.items()):
            call = ViewCall(self._governance, "slashBacking", (slash.operator, slash.case_id))
            error = await find_error(self._rpc, call, gas=FOREIGN_GAS_CAP)
            if error != "NothingToCollect":
                self._slashes[slash] = head
                pending[slash.operator, slash.case_id] = replace(slash, error=error)
            elif head - seen_at > REORG_BLOCKS:
                del self._slashes[slash]
        return tuple(pending.values())

    async def _fetch_records(self, block: BlockHash) -> dict[OperatorId, OperatorRecord]:
        """Return the registration of each operator that has restaked funds and has not exited."""
        views = {one: ViewCall(self._governance, "getOperator", (one,)) for one in sorted(self._backed)}
        responses = dict(zip(views, await fetch_views(self._rpc, block, list(views.values())), strict=True))
        records = {one: view.parse_struct(responses[one], OperatorRecord) for one, view in views.items()}
        gone = (OperatorStatus.NONE, OperatorStatus.EXITED)
        return {one: record for one, record in records.items() if record.status not in gone}

    async def _fetch_stake(self, source: Address, account: Address) -> Wei | None:
        if source == ZERO_ADDRESS:
            return Wei(0)
        view = ViewCall(Contract(load_abi(abi.EIGENLAYER_ADAPTER), source), "stakeOf", (account,))  # as any source
        try:
            response = await call_source(self._rpc, view)
        except Invalid:
            return None
        return Wei(int.from_bytes(response[:32])) if len(response) >= 32 else None


async def fetch_backings(rpc: Rpc, governance: Contract, block: BlockHash) -> tuple[Address, Mapping[int, Backing]]:
    """Return the contract that reports restaked funds, and those funds by the operator's index in the set.

    Contracts 0.1.0 have no restaking, so they give the zero address and an empty mapping.
    """
    if "stakeSource" not in governance.abi.functions:
        return ZERO_ADDRESS, {}
    views = [ViewCall(governance, name) for name in ("stakeSource", "backings")]
    source, listed = await fetch_views(rpc, block, views)
    by_slot = enumerate(views[1].parse_structs(listed, Backing))
    return views[0].parse(source)[0], {slot: one for slot, one in by_slot if one.account != ZERO_ADDRESS}


async def find_error(rpc: Rpc, view: ViewCall, *, gas: int | GasUse) -> str | None:
    """Return why a call would fail, or None if it would succeed."""
    try:
        await call_source(rpc, view, gas=gas)
    except Invalid as error:
        return "EigenLayer is paused" if error.details.get("arguments") == PAUSED else str(error.details["error"])
    return None


async def call_source(rpc: Rpc, view: ViewCall, *, gas: int | GasUse = VIEW_GAS) -> bytes:
    """Simulate a call that reaches the external staking contract, such as the EigenLayer adapter.

    Raises Invalid(REVERTED) if the call reverts or runs out of gas, and Retry if the node does not run it.
    """
    (limit,) = await fetch_gas_limits(rpc, gas)
    try:
        with explain_reverts(f"call {view.function}"):
            return bytes(await rpc.w3.eth.call({**view.to_transaction(), "gas": limit}, LATEST))
    except Refused as error:
        if not error.is_evm_halt:
            raise
        raise Invalid(Reason.REVERTED, f"call {view.function}", error=error.message) from error
