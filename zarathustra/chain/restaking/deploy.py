"""Loads and validates the parameters of the EigenLayerAdapter contract, and deploys it."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.abi import EIGENLAYER_ADAPTER
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import (
    EIGENLAYER_TABLE,
    DeploymentParameters,
    load_toml,
    parse_account,
)
from zarathustra.chain.deployments.factory import Planner, fetch_attempts, find_or_create, plan_one
from zarathustra.chain.nodes.answers import Refused
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.restaking import eigenlayer
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address

ADDRESS_KEYS: Final = ("allocation_manager", "strategy", "recipient")
REWARD_KEYS: Final = ("rewards_coordinator", "weth")
WAIVER: Final = "allow_short_delays"
TEST_CHAINS: Final = {11_155_111: "Sepolia", 560_048: "Hoodi", 31_337: "a local chain"}
BURN_ADDRESS: Final = Address(bytes.fromhex("0e16e4".zfill(40)))  # EigenLayer refuses it as a recipient
ETHER_DECIMALS: Final = 18
INSTALLATION: Final = GasUse(300_000, slots=8)  # the adapter's records in EigenLayer, and the call that activates it


@dataclass(frozen=True)
class AdapterParameters:
    """The EigenLayer adapter's parameters, from the TOML table `[eigenlayer]`. Only the metadata can change later."""

    allocation_manager: Address
    strategy: Address
    recipient: Address  # of slashed tokens
    metadata_uri: str
    rewards_coordinator: Address = ZERO_ADDRESS
    weth: Address = ZERO_ADDRESS
    allow_short_delays: bool = False

    def matches(self, adapter: eigenlayer.Adapter, governance: Address) -> bool:
        """Return whether the adapter was deployed for `governance` with these addresses."""
        wanted = (governance, self.allocation_manager, self.strategy, self.recipient)
        return adapter == eigenlayer.Adapter(adapter.address, *wanted, *self.options, release=adapter.release)

    @property
    def options(self) -> tuple[Address, Address, bool]:
        """The contract's `Options` struct."""
        return self.rewards_coordinator, self.weth, self.allow_short_delays


def load_adapter_parameters(path: Path) -> AdapterParameters | None:
    """Load the table `[eigenlayer]` of a parameters file, if it has one. Raises Invalid(BAD_SETTING)."""
    return load_toml(path, _parse_table)


def _parse_table(document: Mapping[str, Any]) -> AdapterParameters | None:
    table = document.get(EIGENLAYER_TABLE)
    if table is None:
        return None
    if not isinstance(table, Mapping) or table.keys() - {*REWARD_KEYS, WAIVER} != {*ADDRESS_KEYS, "metadata_uri"}:
        required, optional = ", ".join(ADDRESS_KEYS), ", ".join((*REWARD_KEYS, WAIVER))
        raise ValueError(f"[{EIGENLAYER_TABLE}] must have exactly {required} and metadata_uri, and may have {optional}")
    if not isinstance(table.get(WAIVER, False), bool):
        raise ValueError(f"{WAIVER} must be true or false")
    if not isinstance(table["metadata_uri"], str):
        raise ValueError("metadata_uri must be a string")
    manager, strategy, recipient = (parse_account(key, table[key]) for key in ADDRESS_KEYS)
    if recipient == BURN_ADDRESS:
        raise ValueError("recipient must not be EigenLayer's burn address")
    coordinator, weth = (parse_account(key, table[key]) if key in table else ZERO_ADDRESS for key in REWARD_KEYS)
    is_waived = table.get(WAIVER, False)
    return AdapterParameters(manager, strategy, recipient, table["metadata_uri"], coordinator, weth, is_waived)


async def validate_eigenlayer(rpc: Rpc, chosen: AdapterParameters, network: DeploymentParameters) -> None:
    """Raise Invalid(BAD_SETTING) if the adapter's constructor would revert, or if nobody could restake."""
    manager, strategy = chosen.allocation_manager, chosen.strategy
    not_manager = f"allocation_manager {format_address(manager)} is not EigenLayer's AllocationManager on this chain"
    delegation = await _require_view(rpc, not_manager, manager, "delegation")
    delay = min(
        await _require_view(rpc, not_manager, manager, "DEALLOCATION_DELAY"),
        await _require_view(rpc, not_manager, delegation, "minWithdrawalDelayBlocks"),
    )
    _validate_delay(delay, network, int(await rpc.call("eth_chainId"), 16), is_waived=chosen.allow_short_delays)
    await _validate_rewards(rpc, chosen)

    not_strategy = f"strategy {format_address(strategy)} is not an ERC-20 strategy that accepts deposits in EigenLayer"
    token = await _require_view(rpc, not_strategy, strategy, "underlyingToken")
    strategies = await _require_view(rpc, not_manager, delegation, "strategyManager")
    if not await _require_view(rpc, not_manager, strategies, "strategyIsWhitelistedForDeposit", strategy):
        raise _bad_setting_error(not_strategy)
    wrong_unit = f"restaked and own stake are added up, so the strategy's token {format_address(token)} must"
    if network.stake_token == ZERO_ADDRESS:
        wrong_unit += f" have {ETHER_DECIMALS} decimals, like ETH"
        if await _require_view(rpc, wrong_unit, token, "decimals") != ETHER_DECIMALS:
            raise _bad_setting_error(wrong_unit)
    elif token != network.stake_token:
        raise _bad_setting_error(f"{wrong_unit} be the stake_token")


def _validate_delay(delay: int, network: DeploymentParameters, chain_id: int, *, is_waived: bool) -> None:
    if is_waived and chain_id not in TEST_CHAINS:
        raise _bad_setting_error(f"{WAIVER} is only for {', '.join(TEST_CHAINS.values())}, not for chain {chain_id}")
    if not is_waived and delay < (needed := network.unbonding_blocks + network.epoch_blocks):
        why = f"unbonding_blocks + epoch_blocks is {needed}, so it could leave before it is slashed"
        advice = f". To accept that on this test network, set {WAIVER} = true" if chain_id in TEST_CHAINS else ""
        raise _bad_setting_error(f"stake can leave this EigenLayer after {delay} blocks, but {why}{advice}")


async def _validate_rewards(rpc: Rpc, chosen: AdapterParameters) -> None:
    if (coordinator := chosen.rewards_coordinator) != ZERO_ADDRESS:
        problem = f"rewards_coordinator {format_address(coordinator)} is not this EigenLayer's RewardsCoordinator"
        await _require_view(rpc, problem, coordinator, "CALCULATION_INTERVAL_SECONDS")
        if await _require_view(rpc, problem, coordinator, "allocationManager") != chosen.allocation_manager:
            raise _bad_setting_error(problem)
    if chosen.weth != ZERO_ADDRESS:
        problem = f"weth {format_address(chosen.weth)} is not wrapped ETH"
        if await _require_view(rpc, problem, chosen.weth, "symbol") != "WETH":
            raise _bad_setting_error(problem)


async def _require_view(rpc: Rpc, problem: str, contract: Address, function: str, *arguments: object) -> Any:
    """Call an EigenLayer view function. If it is missing, raise Invalid(BAD_SETTING) with the text `problem`."""
    try:
        return await eigenlayer.read(rpc, contract, function, *arguments)
    except (Invalid, Retry) as error:
        if isinstance(error, Refused) or error.reason not in (Reason.REVERTED, Reason.RPC_ERROR):
            raise
        raise _bad_setting_error(problem) from error


def _bad_setting_error(problem: str) -> Invalid:
    return Invalid(Reason.BAD_SETTING, f"[{EIGENLAYER_TABLE}]: {problem}")


async def deploy_adapter(sender: Sender, governance: Address, chosen: AdapterParameters) -> Address:
    """Deploy EigenLayerAdapter, which has no effect until administrators set it as the source of restaked funds.

    If the key has recently deployed one with these parameters, that one is returned.
    """
    finished = await find_or_create(sender, sender.rpc, _plan_adapter(governance, chosen))
    return finished.addresses[EIGENLAYER_ADAPTER]


async def fetch_adapter_gas(
    rpc: Rpc, deployer: Address, governance: Address, chosen: AdapterParameters
) -> list[GasUse]:
    """Return the allowances for what remains of an adapter's deployment, and for making it the stake source."""
    furthest, *_ = await fetch_attempts(rpc, deployer, _plan_adapter(governance, chosen))
    return [*(step.gas for step in furthest.remaining), INSTALLATION]


def _plan_adapter(governance: Address, chosen: AdapterParameters) -> Planner:
    arguments = (governance, chosen.allocation_manager, chosen.strategy, chosen.recipient, chosen.metadata_uri)
    return plan_one(EIGENLAYER_ADAPTER, *arguments, chosen.options)
