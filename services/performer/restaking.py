"""Maintenance calls for restaked funds: refreshing amounts on chain, executing slashes, and moving slashed tokens."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import ViewCall
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.restaking.backings import (
    URGENT_DIVISOR,
    Backings,
    BackingTracker,
    find_error,
)
from zarathustra.chain.restaking.eigenlayer import (
    Adapter,
    fetch_adapter,
    fetch_idle_member,
    fetch_pending_redistributions,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import FOREIGN_GAS_CAP, GasUse
from zarathustra.core.task import Operator
from zarathustra.core.types import ZERO_ADDRESS, BlockNumber, Wei
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

MAX_REDISTRIBUTIONS: Final = 32  # simulated in one sweep; the next sweep does the rest

SendCapped = Callable[[Contract, str, Sequence[object], int | GasUse], Awaitable[Receipt]]


class SourceCall(NamedTuple):
    """A call that reaches the external staking contract, such as the EigenLayer adapter, and its gas cap."""

    view: ViewCall
    gas: int | GasUse = FOREIGN_GAS_CAP


class RestakingWatcher:
    """Finds and sends the maintenance calls for restaked funds.

    Each call is simulated first, so a paused contract costs no gas.
    """

    def __init__(self, rpc: Rpc, deployment: Deployment, send: SendCapped, metrics: Metrics) -> None:
        self._rpc = rpc
        self._governance = deployment.get_contract(abi.GOVERNANCE)
        self._tracker = BackingTracker(rpc, deployment)
        self._send = send
        self._log = get_logger(component="keeper")
        self._pending = metrics.gauge(
            "keeper_pending_slashes",
            "Slashes of restaked stake that wait for `slashBacking` or `redistribute`",
            ["call"],
        )
        self.backings = Backings(BlockNumber(0))

    async def refresh(self) -> None:
        """Read all operators' restaked stake and pending slashes from the chain into `backings`."""
        self.backings = await self._tracker.fetch()

    def list_refresh_calls(self, *, is_sealing: bool) -> list[SourceCall]:
        """Return the contract calls that update operators' outdated restaked amounts, as of the last `refresh`."""
        stale = self.backings.list_stale(is_sealing=is_sealing)
        return [SourceCall(ViewCall(self._governance, "readBacking", (operator,))) for operator in stale]

    def has_unbacked_votes(self, sealed: Sequence[Operator]) -> bool:
        """Return whether an operator in the current set now has less than half of the stake that it votes with.

        No single slash takes that much, so the stake is being withdrawn and may soon be impossible to slash.
        """
        votes = {one.slot: one.stake for one in sealed}
        return any(
            one.stake is not None and 2 * (one.record.stake + one.stake) < votes.get(one.record.slot, Wei(0))
            for one in self.backings.operators
        )

    def is_only_dust(self, sealed: Sequence[Operator], coming: Sequence[Operator]) -> bool:
        """Return whether a new set would differ from the current one only by small losses of restaked stake."""
        restaked = {one.record.slot for one in self.backings.operators}

        def is_dust(old: Operator, new: Operator) -> bool:
            is_small = 0 <= URGENT_DIVISOR * (old.stake - new.stake) < old.stake
            return old.slot in restaked and is_small and replace(new, stake=old.stake) == old

        return len(sealed) == len(coming) and all(
            old == new or is_dust(old, new) for old, new in zip(sealed, coming, strict=True)
        )

    async def find_slash_calls(self) -> list[SourceCall]:
        """Refresh, and return the calls that execute a slash, transfer slashed tokens or remove an idle member."""
        await self.refresh()
        slashes, transfers = self.backings.slashes, await self._find_redistributions()
        self._pending.labels(call="slashBacking").set(len(slashes))
        self._pending.labels(call="redistribute").set(len(transfers))
        views = [ViewCall(self._governance, "slashBacking", (one.operator, one.case_id)) for one in slashes]
        calls = [SourceCall(view) for view in [*views, *transfers[:MAX_REDISTRIBUTIONS]]]
        return [*calls, *await self._find_removal()]

    async def _fetch_adapter(self) -> Adapter | None:
        source = self.backings.source
        return None if source == ZERO_ADDRESS else await fetch_adapter(self._rpc, source)

    async def _find_removal(self) -> list[SourceCall]:
        adapter = await self._fetch_adapter()
        if adapter is None or not adapter.is_current:
            return []
        try:
            member = await fetch_idle_member(self._rpc, adapter)
        except Invalid as error:
            self._log.warning("Stake source call fails", call="idleMember", error=str(error))
            return []
        return [SourceCall(ViewCall(adapter.contract, "removeMember", (member,)))] if member else []

    async def _find_redistributions(self) -> list[ViewCall]:
        adapter = await self._fetch_adapter()
        if adapter is None:
            return []
        try:
            slash_ids = await fetch_pending_redistributions(self._rpc, adapter)
        except Invalid as error:  # slashes may still work
            self._log.warning("Stake source call fails", call="pendingRedistributions", error=str(error))
            return []
        return [ViewCall(adapter.contract, "redistribute", (slash_id,)) for slash_id in slash_ids]

    async def send(self, call: SourceCall) -> Receipt | None:
        """Send a restaking maintenance call. Return None if another operator has made it, or if it would fail.

        Raises Invalid(NO_EFFECT) or Invalid(GAS_CAP) if it fails although its simulation succeeded.
        """
        view = call.view
        if view.function == "redistribute" and view not in await self._find_redistributions():
            return None  # a second call would succeed, and do nothing
        error = await find_error(self._rpc, view, gas=call.gas)
        if error is None:
            return await self._send(view.contract, view.function, view.arguments, call.gas)
        if error not in ("NothingToCollect", "OperatorNotActive"):
            self._log.warning("Stake source call fails", call=view.function, error=error)
        return None

    def stand_by(self) -> None:
        """Clear the metric of pending slashes, because another replica has become the leader and reports it."""
        self._pending.clear()
