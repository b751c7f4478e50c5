"""EigenLayer client: reads an account's stake allocation to our AVS, and sends the calls that join the AVS.

EigenLayer counts allocations in *magnitudes*. An operator starts with 10¹⁸ for each strategy, which stands for all the
stake that is delegated to it. It allocates parts of that to operator sets, and slashes reduce it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.chain.abi import EIGENLAYER_ADAPTER, WORD_LENGTH, Abi, Contract, load_abi, parse_abi
from zarathustra.chain.calls import ViewCall, fetch_code, fetch_view
from zarathustra.chain.contract_releases import FIFTH, FOURTH, NEWEST, THIRD
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.deployments.immutables import fill_template
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.restaking.backings import call_source
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockNumber, Wei

OPERATOR_SET_ID: Final = 0
PAUSED_ALLOCATIONS, PAUSED_REGISTRATIONS = 0, 2  # AllocationManager's pause flags

_SET: Final = "(address,uint32)"
# Parameter and result types of the functions that we call, on all of EigenLayer's contracts and the strategy's token.
_FUNCTIONS: Final = {
    "DEALLOCATION_DELAY": ("", "uint32"),
    "delegation": ("", "address"),
    "paused": ("uint8", "bool"),
    "getAllocationDelay": ("address", "bool uint32"),
    "getAllocation": (f"address {_SET} address", "uint64 int128 uint32"),
    "getMaxMagnitude": ("address address", "uint64"),
    "getAllocatableMagnitude": ("address address", "uint64"),
    "isMemberOfOperatorSet": (f"address {_SET}", "bool"),
    "isOperatorSlashable": (f"address {_SET}", "bool"),
    "modifyAllocations": (f"address ({_SET},address[],uint64[])[]", ""),
    "registerForOperatorSets": ("address (address,uint32[],bytes)", ""),
    "isOperator": ("address", "bool"),
    "operatorShares": ("address address", "uint256"),
    "minWithdrawalDelayBlocks": ("", "uint32"),
    "strategyManager": ("", "address"),
    "strategyIsWhitelistedForDeposit": ("address", "bool"),
    "underlyingToken": ("", "address"),
    "sharesToUnderlyingView": ("uint256", "uint256"),
    "decimals": ("", "uint8"),
    "symbol": ("", "string"),
    "CALCULATION_INTERVAL_SECONDS": ("", "uint32"),
    "allocationManager": ("", "address"),
    "getOperatorSetSplit": (f"address {_SET}", "uint16"),
}


def _build_abi_parameters(types: str) -> list[dict[str, str]]:
    return [{"name": "", "type": one} for one in types.split()]


_ENTRIES: Final = [
    {
        "type": "function",
        "name": name,
        "inputs": _build_abi_parameters(inputs),
        "outputs": _build_abi_parameters(outputs),
    }
    for name, (inputs, outputs) in _FUNCTIONS.items()
]
ABI: Final[Abi] = parse_abi("EigenLayer", {"abi": _ENTRIES})


@dataclass(frozen=True)
class Adapter:
    """A deployed EigenLayerAdapter. Its address is also that of the AVS in EigenLayer.

    `rewards_coordinator` is zero if it cannot forward fees, and `weth` is zero if it cannot forward ETH.
    """

    address: Address
    governance: Address
    allocation_manager: Address
    strategy: Address
    recipient: Address
    rewards_coordinator: Address = ZERO_ADDRESS
    weth: Address = ZERO_ADDRESS
    allows_short_delays: bool = False
    release: str = NEWEST.name

    @property
    def is_current(self) -> bool:
        """Whether it has this release's functions. That of 0.3.0 cannot forward fees or remove members."""
        return self.release != THIRD.name

    @property
    def contract(self) -> Contract:
        return Contract(load_abi(EIGENLAYER_ADAPTER), self.address)


@dataclass(frozen=True)
class Allocation:
    """An account's state in EigenLayer: its membership in our AVS, its delegated stake and the part allocated."""

    is_operator: bool
    is_member: bool
    is_slashable: bool  # stays true for the deallocation delay after it deregisters
    delegated: Wei  # in the strategy's token
    delay: int | None  # blocks until an allocation takes effect; None if the operator has not set one
    max_magnitude: int
    free_magnitude: int
    magnitude: int
    pending_change: int  # of `magnitude`, at `effect_block`; negative for a deallocation
    effect_block: BlockNumber


async def read(rpc: Rpc, contract: Address, function: str, *arguments: object) -> Any:
    """Call an EigenLayer view function, and return its result, or a tuple if it has several.

    Raises Invalid(REVERTED) if the call reverts, and Retry if no node responds.
    """
    view = ViewCall(Contract(ABI, contract), function, arguments)
    results = view.parse(await fetch_view(rpc, view))
    return results[0] if len(results) == 1 else results


async def fetch_adapter(rpc: Rpc, address: Address) -> Adapter | None:
    """Return the adapter at `address`, or None if the code there is not exactly an EigenLayerAdapter of ours."""
    code = await fetch_code(rpc, address)
    for release in (THIRD, FOURTH, FIFTH, NEWEST):  # the first release that had this code
        template = release.load_abi(EIGENLAYER_ADAPTER).template
        values = {name: code[places[0] : places[0] + WORD_LENGTH] for name, places in template.immutables.items()}
        if all(len(value) == WORD_LENGTH for value in values.values()) and code == fill_template(template, values):
            return _parse_adapter(address, values, release.name)
    return None


def _parse_adapter(address: Address, immutables: Mapping[str, bytes], release: str) -> Adapter:
    def get(name: str) -> Address:
        return Address(immutables.get(name, ZERO_ADDRESS)[-20:])

    addresses = (get("governance"), get("allocationManager"), get("strategy"), get("recipient"))
    is_waived = any(immutables.get("allowsShortDelays", b""))
    return Adapter(address, *addresses, get("rewardsCoordinator"), get("weth"), is_waived, release)


async def fetch_allocation(rpc: Rpc, adapter: Adapter, account: Address) -> Allocation:
    """Read an account's EigenLayer stake allocation to our AVS. Raises Invalid(REVERTED) if EigenLayer reverts."""
    manager, strategy, operator_set = adapter.allocation_manager, adapter.strategy, (adapter.address, OPERATOR_SET_ID)
    delegation = await read(rpc, manager, "delegation")
    shares = await read(rpc, delegation, "operatorShares", account, strategy)
    has_delay, delay = await read(rpc, manager, "getAllocationDelay", account)
    magnitude, change, effect_block = await read(rpc, manager, "getAllocation", account, operator_set, strategy)
    return Allocation(
        is_operator=await read(rpc, delegation, "isOperator", account),
        is_member=await read(rpc, manager, "isMemberOfOperatorSet", account, operator_set),
        is_slashable=await read(rpc, manager, "isOperatorSlashable", account, operator_set),
        delegated=await read(rpc, strategy, "sharesToUnderlyingView", shares),
        delay=delay if has_delay else None,
        max_magnitude=await read(rpc, manager, "getMaxMagnitude", account, strategy),
        free_magnitude=await read(rpc, manager, "getAllocatableMagnitude", account, strategy),
        magnitude=magnitude,
        pending_change=change,
        effect_block=effect_block,
    )


async def fetch_pending_redistributions(rpc: Rpc, adapter: Adapter) -> Sequence[int]:
    """Return the ids of the slashes whose tokens have not reached the recipient. Raises Invalid(REVERTED)."""
    view = ViewCall(adapter.contract, "pendingRedistributions")
    return list(view.parse(format_data(await call_source(rpc, view)))[0])


async def fetch_idle_member(rpc: Rpc, adapter: Adapter) -> Address | None:
    """Return a member of our operator set in EigenLayer whose operator has exited. Raises Invalid(REVERTED)."""
    view = ViewCall(adapter.contract, "idleMember")
    member: Address = view.parse(format_data(await call_source(rpc, view)))[0]
    return None if member == ZERO_ADDRESS else member


async def allocate(sender: Sender, adapter: Adapter, magnitude: int) -> None:
    """Set how much of the sender's EigenLayer stake is allocated to our AVS."""
    change = ((adapter.address, OPERATOR_SET_ID), [adapter.strategy], [magnitude])
    await _bind_allocation_manager(sender, adapter).send("modifyAllocations", sender.address, [change])


async def join_operator_set(sender: Sender, adapter: Adapter) -> None:
    """Register the sender with our AVS in EigenLayer. From then on, its allocated stake can be slashed."""
    registration = (adapter.address, [OPERATOR_SET_ID], b"")
    await _bind_allocation_manager(sender, adapter).send("registerForOperatorSets", sender.address, registration)


def _bind_allocation_manager(sender: Sender, adapter: Adapter) -> SendingContract:
    return SendingContract(sender, Contract(ABI, adapter.allocation_manager))
