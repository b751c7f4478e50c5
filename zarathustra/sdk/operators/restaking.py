"""Registers and inspects an operator's stake that is restaked in EigenLayer. Progress is read from the chain."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.restaking import eigenlayer
from zarathustra.chain.restaking.backings import BackedOperator, Backings, BackingTracker, PendingSlash
from zarathustra.chain.restaking.eigenlayer import Adapter, Allocation, fetch_adapter, fetch_allocation
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, OperatorId, Wei
from zarathustra.sdk.network.client import Client, Reader


@dataclass(frozen=True)
class RestakePlan:
    """The remaining steps before an account's restaked stake counts as voting weight.

    `obstacles` maps the name of each blocking problem to advice.
    """

    adapter: Adapter
    allocation: Allocation
    magnitude: int  # the target allocation, in EigenLayer's unit
    is_backing: bool
    obstacles: Mapping[str, str]

    @property
    def needs_allocation(self) -> bool:
        return self.magnitude > self.allocation.magnitude + self.allocation.pending_change

    @property
    def is_due(self) -> bool:
        return self.needs_allocation or not self.allocation.is_member or not self.is_backing

    @property
    def amount(self) -> Wei:
        """The stake that will be slashable, in the strategy's token."""
        return Wei(self.allocation.delegated * self.magnitude // max(1, self.allocation.max_magnitude))


async def plan_restaking(reader: Reader, operator: OperatorId, account: Address, *, percent: int) -> RestakePlan:
    """Plan to allocate `percent` of the stake that is delegated to `account`. An allocation is never reduced.

    Raises Invalid(BAD_SETTING) if the network does not use EigenLayer, or if `account` can never back this operator.
    """
    backings = await BackingTracker(reader.rpc, reader.deployment).fetch()
    adapter = await fetch_adapter(reader.rpc, backings.source)
    if adapter is None or adapter.governance != reader.deployment.governance:
        raise Invalid(Reason.BAD_SETTING, "this network takes no restaked stake: it has no EigenLayer adapter")
    standing = await fetch_standing(reader.rpc, reader.deployment, operator)
    _validate_account(standing, backings, account)
    allocation = await fetch_allocation(reader.rpc, adapter, account)
    allocated = allocation.magnitude + max(0, allocation.pending_change)
    magnitude = max(allocated, allocation.max_magnitude * percent // 100)
    obstacles = _find_obstacles(allocation, magnitude - allocated, adapter, account)
    needed = {
        eigenlayer.PAUSED_ALLOCATIONS: magnitude > allocated,
        eigenlayer.PAUSED_REGISTRATIONS: not allocation.is_member,
    }
    for flag, is_needed in needed.items():
        if is_needed and await eigenlayer.read(reader.rpc, adapter.allocation_manager, "paused", flag):
            obstacles["eigenlayer pause"] = "wait until EigenLayer is no longer paused"
    return RestakePlan(adapter, allocation, magnitude, backings.find(standing.operator) is not None, obstacles)


def _validate_account(standing: Standing, backings: Backings, account: Address) -> None:
    if standing.record.status is not OperatorStatus.NONE and standing.record.owner != account:
        owner = format_address(standing.record.owner)
        raise Invalid(Reason.BAD_SETTING, f"only the operator's owner {owner} can restake for it")
    for one in backings.operators:
        if (one.operator == standing.operator) != (one.backing.account == account):
            pair = f"{format_address(one.backing.account)} backs operator {format_address(Address(one.operator))}"
            raise Invalid(Reason.BAD_SETTING, f"{pair} until that operator has exited: stake counts only once")


def _find_obstacles(allocation: Allocation, increase: int, adapter: Adapter, account: Address) -> dict[str, str]:
    address, obstacles = format_address(account), {}
    if not allocation.is_operator:
        return {"eigenlayer operator": f"register {address} as an operator in EigenLayer, or use the key of one"}
    if not allocation.delegated:
        obstacles["delegation"] = f"no stake in strategy {format_address(adapter.strategy)} is delegated to {address}"
    if allocation.delay is None:
        obstacles["allocation delay"] = "call EigenLayer's setAllocationDelay, and wait until it takes effect"
    if allocation.is_slashable and not allocation.is_member:
        obstacles["membership"] = (
            "the account left the operator set; it can rejoin after EigenLayer's deallocation delay"
        )
    if allocation.pending_change < 0 or (allocation.pending_change and increase):
        obstacles["allocation"] = f"wait for block {allocation.effect_block}, when its pending change takes effect"
    elif increase > allocation.free_magnitude:
        most = 100 * (allocation.magnitude + allocation.free_magnitude) // allocation.max_magnitude
        obstacles["allocation"] = f"only {most} % is available: restake less, or deallocate from other operator sets"
    return obstacles


async def restake(client: Client, signing_address: OperatorId, plan: RestakePlan) -> None:
    """Allocate stake in EigenLayer, link it to the operator, join the operator set, and record the stake on chain.

    The operator must be registered, and the plan must have no obstacles. Finished steps are skipped.
    """
    reader = client.reader
    operator = (await fetch_standing(reader.rpc, reader.deployment, signing_address)).operator
    if plan.needs_allocation:
        await eigenlayer.allocate(client.sender, plan.adapter, plan.magnitude)
    if not plan.is_backing:  # first, because the adapter admits only accounts that back an operator
        await client.governance.back_operator(operator)
    if not plan.allocation.is_member:
        await eigenlayer.join_operator_set(client.sender, plan.adapter)
    tracker = BackingTracker(reader.rpc, reader.deployment)
    for _ in range(2):  # without an activation delay, the second reading is due at once
        if operator in (await tracker.fetch()).list_stale(is_sealing=True):
            await client.governance.read_backing(operator)


@dataclass(frozen=True)
class Restaking:
    """The state of the stake that an operator has restaked through an external contract, such as EigenLayer.

    `allocation` is the operator's allocation in EigenLayer. It is None if the stake comes from another source, or if
    the call that reads it reverts.
    """

    block: BlockNumber
    backed: BackedOperator | None  # None once it has exited
    allocation: Allocation | None
    pending_slashes: tuple[PendingSlash, ...]

    def find_votes_block(self, activation_delay: int) -> BlockNumber | None:
        """Return the first block at which newly restaked stake counts as voting weight, or None if none is pending."""
        if self.backed is None:
            return None
        backing, allocation = self.backed.backing, self.allocation
        if backing.rising:
            block: int = backing.counts_from
        elif self.backed.compute_drift(self.block) > 0:
            block = self.block + activation_delay
        elif allocation is not None and allocation.is_member and allocation.pending_change > 0:
            block = allocation.effect_block + activation_delay
        else:
            return None
        return BlockNumber(max(block, self.backed.record.active_from))

    def list_problems(self) -> list[str]:
        """Return a message for each restaking problem that reduces the operator's voting weight, now or later."""
        problems = [_describe_slash(slash) for slash in self.pending_slashes]
        backed, allocation = self.backed, self.allocation
        if backed is None:
            return problems
        if backed.stake is None:
            problems.append("the stake source fails, so the votes stay as they were last read")
        if backed.is_urgent(self.block):
            problems.append("the last reading is stale: wait for a keeper, or run `zarathustra operator read-backing`")
        if allocation is None:
            return problems
        if allocation.pending_change < 0:
            problems.append(f"stake is being deallocated until block {allocation.effect_block}, and has no votes")
        elif allocation.magnitude and not allocation.is_member:
            problems.append(
                "the account is not registered in EigenLayer's operator set, so its allocation has no votes"
            )
        elif allocation.is_member and not allocation.delegated:
            problems.append("no stake is delegated to the account in EigenLayer")
        return problems


def _describe_slash(slash: PendingSlash) -> str:
    state = "a keeper will execute it" if slash.error is None else f"it cannot be executed now: {slash.error}"
    return f"a slash of {slash.bps / 100:g} % is pending (case 0x{slash.case_id.hex()}); {state}"


async def fetch_restaking(reader: Reader, operator: OperatorId) -> Restaking | None:
    """Return the state of an operator's restaked stake; None if it has no linked stake and no pending slash."""
    backings = await BackingTracker(reader.rpc, reader.deployment).fetch()
    backed, slashes, allocation = backings.find(operator), backings.list_slashes(operator), None
    if backed is None and not slashes:
        return None
    # `stake` was read with a gas limit. If that failed, uncapped calls to the same contracts could run out of gas.
    if backed and backed.stake is not None and (adapter := await fetch_adapter(reader.rpc, backings.source)):
        with suppress(Invalid):
            allocation = await fetch_allocation(reader.rpc, adapter, backed.backing.account)
    return Restaking(backings.block, backed, allocation, slashes)


async def refresh_stale_backings(client: Client) -> None:
    """Update on chain the restaked stake of every operator whose amount has changed. Reverted updates are skipped.

    Operators' maintenance jobs (keepers) make the same updates before they take a new snapshot of the operator set.
    """
    backings = await BackingTracker(client.reader.rpc, client.reader.deployment).fetch()
    for operator in backings.list_stale(is_sealing=True):
        with suppress(Invalid):
            await client.governance.read_backing(operator)
