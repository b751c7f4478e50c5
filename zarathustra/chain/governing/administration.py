"""Builds administrators' contract calls, checks who may send them, and reads the current parameters."""

from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

from zarathustra.chain import abi, deposits
from zarathustra.chain.abi import Contract, decode_call, encode_call
from zarathustra.chain.calls import (
    LATEST,
    ViewCall,
    build_request,
    explain_reverts,
    fetch_head,
    fetch_views,
)
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.roles import ANYONE, Role, fetch_has_roles
from zarathustra.chain.deposits import fetch_is_stopped, fetch_prize_cap
from zarathustra.chain.governing.timelock import TimelockCall
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.reader import CenterParameters
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, OperatorId, TaskId, Wei

STAKE: Final = "stake"  # what commands call AvsGovernance among the contracts that take deposits


class Authority(Enum):
    """The roles that authorize an admin call. Holding any one of them is enough."""

    ADMISSION = (Role.ADMISSION,)
    PARAMETERS = (Role.PARAMETERS,)
    PAUSE = (Role.GUARDIAN,)
    UNPAUSE = (Role.GUARDIAN, Role.DEFAULT_ADMIN)
    RESOLVER = (Role.RESOLVER,)

    @property
    def holders(self) -> str:
        """The role names for an error message, such as "GUARDIAN or DEFAULT_ADMIN"."""
        return " or ".join(role.name for role in self.value)


class Route(Enum):
    """Whether an admin call is sent directly or through the timelock."""

    DIRECT = "direct"  # the account has the role
    TIMELOCK = "timelock"  # the timelock has the role, and the account is a proposer


@dataclass(frozen=True)
class AdminCall:
    """A privileged contract call, with the roles that authorize it.

    `address` is set if the name does not identify the contract in the deployment file.
    """

    contract: str
    function: str
    arguments: tuple[object, ...]
    authority: Authority
    address: Address | None = None

    def get_target(self, record: DeploymentRecord) -> Contract:
        """Return the contract that receives this call."""
        if self.address is None:
            return find_contract(record, self.contract)
        return Contract(abi.load_abi(self.contract), self.address)

    def to_timelock_call(self, record: DeploymentRecord) -> TimelockCall:
        """Encode this call as the target and calldata that the timelock would execute."""
        contract = self.get_target(record)
        return TimelockCall(contract.address, encode_call(contract.abi, self.function, *self.arguments))


def find_contract(record: DeploymentRecord, name: str) -> Contract:
    """Return a contract by name. For ModelSubmission it returns the newest market, where new projects are created."""
    if name == abi.MODEL_SUBMISSION:
        return record.deployment.get_newest_market()
    return record.get_contract(name)


def list_deposit_contracts(record: DeploymentRecord) -> dict[str, Contract]:
    """Return the markets and AvsGovernance by display name. The newest market is first, because it takes the most."""
    markets = record.deployment.markets
    named = {f"market {number}": markets[number] for number in sorted(markets, reverse=True)}
    return named | {STAKE: record.get_contract(abi.GOVERNANCE)}


def admit(owner: Address) -> AdminCall:
    """Build the call that allows an account to register one operator."""
    return AdminCall(abi.GOVERNANCE, "admit", (owner,), Authority.ADMISSION)


def expel(owner: Address) -> AdminCall:
    """Build the call that revokes an account's unused permission to register an operator."""
    return AdminCall(abi.GOVERNANCE, "expel", (owner,), Authority.ADMISSION)


def set_registration_open(is_open: bool) -> AdminCall:
    """Open operator registration to anyone, or restrict it to admitted accounts."""
    return AdminCall(abi.GOVERNANCE, "setRegistrationOpen", (is_open,), Authority.ADMISSION)


def eject(operator: OperatorId) -> AdminCall:
    """Remove an operator from future operator sets."""
    return AdminCall(abi.GOVERNANCE, "eject", (operator,), Authority.ADMISSION)


def set_center_parameters(parameters: CenterParameters) -> AdminCall:
    """Build the call that sets the parameters of AttestationCenter, such as the slashing rates."""
    return AdminCall(abi.ATTESTATION_CENTER, "setParameters", (parameters,), Authority.PARAMETERS)


def set_stake_source(source: Address) -> AdminCall:
    """Set the contract that reports restaked stake. The zero address disables restaking."""
    return AdminCall(abi.GOVERNANCE, "setStakeSource", (source,), Authority.PARAMETERS)


def set_avs_metadata(adapter: Address, uri: str) -> AdminCall:
    """Build the call that changes the AVS metadata that EigenLayer's apps show."""
    return AdminCall(abi.EIGENLAYER_ADAPTER, "updateMetadataURI", (uri,), Authority.PARAMETERS, adapter)


def set_token(token: Address, min_fee: Wei) -> AdminCall:
    """Build the call that sets the minimum evaluation fee for projects that pay in an ERC-20 token or ETH.

    A minimum of zero means that new projects cannot use that currency.
    """
    return AdminCall(abi.MODEL_SUBMISSION, "setToken", (token, min_fee), Authority.PARAMETERS)


def set_prize_cap(token: Address, cap: Wei) -> AdminCall:
    """Build the call that caps each project's reward pool in an ERC-20 token or ETH. Zero removes the cap."""
    return AdminCall(abi.MODEL_SUBMISSION, "setPrizeCap", (token, cap), Authority.PARAMETERS)


def set_deposits_stopped(contract: Contract, *, is_stopped: bool) -> AdminCall:
    """Build the call that stops or resumes deposits into a market or into AvsGovernance."""
    return AdminCall(contract.abi.name, "setDepositsStopped", (is_stopped,), Authority.PAUSE, contract.address)


def admit_market(number: int, avs_logic: Address) -> AdminCall:
    """Permanently allow an additional market to open tasks. `avs_logic` is that market's AvsLogic contract."""
    return AdminCall(abi.ATTESTATION_CENTER, "admitMarket", (number, avs_logic), Authority.PARAMETERS)


def pause() -> AdminCall:
    """Build the call that stops the contracts from accepting new work, for up to seven days."""
    return AdminCall(abi.ADMINISTRATION, "pause", (), Authority.PAUSE)


def unpause() -> AdminCall:
    """Build the call that ends a pause of the contracts early."""
    return AdminCall(abi.ADMINISTRATION, "unpause", (), Authority.UNPAUSE)


def resolve(task_id: TaskId, *, is_overturned: bool) -> AdminCall:
    """Build the call that upholds or overturns a disputed verdict."""
    return AdminCall(abi.ATTESTATION_CENTER, "resolve", (task_id, is_overturned), Authority.RESOLVER)


# ---- permissions


@dataclass(frozen=True)
class Permission:
    """Whether an account can send an admin call itself, or through the timelock."""

    account_may: bool
    timelock_may: bool
    account_proposes: bool  # the account has the timelock's PROPOSER role


def choose_route(permission: Permission, *, authority: Authority, account: Address) -> Route:
    """Choose between a direct call and the timelock. Raises Invalid(MISSING_ROLE) if neither is allowed."""
    if permission.account_may:
        return Route.DIRECT
    if permission.timelock_may and permission.account_proposes:
        return Route.TIMELOCK
    missing = Role.PROPOSER.name if permission.timelock_may else authority.holders
    raise Invalid(Reason.MISSING_ROLE, "choose how to send", account=format_data(account), role=missing)


async def fetch_permission(rpc: Rpc, record: DeploymentRecord, account: Address, authority: Authority) -> Permission:
    """Read from the chain whether the account and the timelock hold the roles of `authority`."""
    timelock = record.addresses.get(abi.TIMELOCK)
    account_may = await _is_authorised(rpc, record, account, authority)
    if timelock is None:
        return Permission(account_may, timelock_may=False, account_proposes=False)
    return Permission(
        account_may=account_may,
        timelock_may=await _is_authorised(rpc, record, timelock, authority),
        account_proposes=(await fetch_has_roles(rpc, record.addresses, [(Role.PROPOSER, account)]))[0],
    )


async def validate_holder(rpc: Rpc, record: DeploymentRecord, account: Address, role: Role) -> None:
    """Raise Invalid(MISSING_ROLE) unless the account has an access-control role.

    The timelock's EXECUTOR role also counts if it has been granted to everyone.
    """
    accounts = (account, ANYONE) if role is Role.EXECUTOR else (account,)
    if not any(await fetch_has_roles(rpc, record.addresses, [(role, holder) for holder in accounts])):
        raise Invalid(Reason.MISSING_ROLE, "check role", account=format_data(account), role=role.name)


async def _is_authorised(rpc: Rpc, record: DeploymentRecord, account: Address, authority: Authority) -> bool:
    if authority is Authority.RESOLVER and not record.release.has_resolver_role:
        return account == record.parameters.resolver
    return any(await fetch_has_roles(rpc, record.addresses, [(role, account) for role in authority.value]))


async def simulate_from(rpc: Rpc, sender: Address, call: TimelockCall) -> None:
    """Simulate a call from any sender's address. Raises Invalid(REVERTED) if it would revert."""
    with explain_reverts("simulate the timelock's call"):
        await rpc.w3.eth.call(build_request(call.target, call.data, sender=sender), LATEST)


# ---- current parameters


@dataclass(frozen=True)
class Settings:
    """A deployment's current on-chain parameters and pause state."""

    is_paused: bool
    paused_until: int  # end of the latest pause, in Unix seconds
    is_registration_open: bool
    center: CenterParameters
    limits: MarketLimits
    coin_min_fee: Wei
    admin_delay_s: int
    coin_prize_cap: Wei = Wei(0)
    stopped_deposits: tuple[str, ...] = ()  # names from `list_deposit_contracts`


async def fetch_settings(rpc: Rpc, record: DeploymentRecord) -> Settings:
    """Read the current on-chain parameters."""
    administration, governance, center, market = (
        find_contract(record, name)
        for name in (abi.ADMINISTRATION, abi.GOVERNANCE, abi.ATTESTATION_CENTER, abi.MODEL_SUBMISSION)
    )
    views = [
        ViewCall(administration, "isPaused"),
        ViewCall(administration, "pausedUntil"),
        ViewCall(governance, "isRegistrationOpen"),
        ViewCall(center, "parameters"),
        ViewCall(market, "limits"),
        ViewCall(market, "minFeeOf", (ZERO_ADDRESS,)),
        ViewCall(administration, "defaultAdminDelay"),
    ]
    head = await fetch_head(rpc)
    answers = await fetch_views(rpc, head.block_hash, views)
    stopped = [name for name, one in list_deposit_contracts(record).items() if await fetch_is_stopped(rpc, one)]
    return Settings(
        is_paused=views[0].parse(answers[0])[0],
        paused_until=views[1].parse(answers[1])[0],
        is_registration_open=views[2].parse(answers[2])[0],
        center=views[3].parse_struct(answers[3], CenterParameters),
        limits=views[4].parse_struct(answers[4], MarketLimits),
        coin_min_fee=Wei(views[5].parse(answers[5])[0]),
        admin_delay_s=views[6].parse(answers[6])[0],
        coin_prize_cap=await fetch_prize_cap(rpc, market, ZERO_ADDRESS),
        stopped_deposits=tuple(stopped),
    )


async def fetch_min_fee(rpc: Rpc, record: DeploymentRecord, token: Address) -> Wei:
    """Return a token's minimum fee. Zero means that new projects cannot use the token."""
    return await deposits.fetch_min_fee(rpc, find_contract(record, abi.MODEL_SUBMISSION), token)


# ---- formatting

_UNKNOWN: Final = "unknown contract"


def describe_call(record: DeploymentRecord, call: TimelockCall) -> str:
    """Format a timelock call as text, such as `AvsGovernance.admit(0x…)`. Unknown calls are shown in hex."""
    named = {record.addresses[name]: record.get_contract(name) for name in record.contracts}
    named |= {market.address: market for market in record.deployment.markets.values()}
    contract = named.get(call.target)
    name = _UNKNOWN if contract is None else contract.abi.name
    decoded = None if contract is None else decode_call(contract.abi, call.data)
    value = f" with {call.value} wei" if call.value else ""
    if decoded is None:
        return f"{name} {format_data(call.target)}: {format_data(call.data)}{value}"
    function, arguments = decoded
    return f"{name}.{function}({', '.join(map(_format_argument, arguments))}){value}"


def _format_argument(value: Any) -> str:
    if isinstance(value, bytes):
        return format_data(value)
    if isinstance(value, tuple | list):
        return "(" + ", ".join(map(_format_argument, value)) + ")"
    text = str(value)
    return text if text.isprintable() else repr(text)  # escapes terminal control characters from a proposer
