"""The calls of administrators: what each one is, who may make it, and how it gets to its contract."""

from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

from zarathustra.chain import abi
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
from zarathustra.chain.governing.timelock import TimelockCall
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.reader import CenterParameters
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, OperatorId, TaskId, Wei


class Authority(Enum):
    """Who may make a call: the holders of one of these roles."""

    ADMISSION = (Role.ADMISSION,)
    PARAMETERS = (Role.PARAMETERS,)
    PAUSE = (Role.GUARDIAN,)
    UNPAUSE = (Role.GUARDIAN, Role.DEFAULT_ADMIN)
    RESOLVER = (Role.RESOLVER,)

    @property
    def holders(self) -> str:
        """The words for those who may, as errors name them."""
        return " or ".join(role.name for role in self.value)


class Route(Enum):
    """How a call gets to its contract."""

    DIRECT = "direct"  # the account may make it
    TIMELOCK = "timelock"  # the timelock may, and the account can propose to it


@dataclass(frozen=True)
class AdminCall:
    """One call of one contract."""

    contract: str
    function: str
    arguments: tuple[object, ...]
    authority: Authority

    def to_timelock_call(self, record: DeploymentRecord) -> TimelockCall:
        """Return what the timelock of a deployment would call."""
        contract = find_contract(record, self.contract)
        return TimelockCall(contract.address, encode_call(contract.abi, self.function, *self.arguments))


def find_contract(record: DeploymentRecord, name: str) -> Contract:
    """Return a contract by its name; of several markets the newest, whose settings are those of new projects."""
    if name == abi.MODEL_SUBMISSION:
        return record.deployment.markets[record.deployment.newest_market]
    return record.get_contract(name)


def admit(owner: Address) -> AdminCall:
    """Allow an account to register one operator."""
    return AdminCall(abi.GOVERNANCE, "admit", (owner,), Authority.ADMISSION)


def expel(owner: Address) -> AdminCall:
    """Take back an admission that was not used."""
    return AdminCall(abi.GOVERNANCE, "expel", (owner,), Authority.ADMISSION)


def set_registration_open(is_open: bool) -> AdminCall:
    """Let anyone register an operator, or admitted accounts only."""
    return AdminCall(abi.GOVERNANCE, "setRegistrationOpen", (is_open,), Authority.ADMISSION)


def eject(operator: OperatorId) -> AdminCall:
    """Remove an operator from later sets."""
    return AdminCall(abi.GOVERNANCE, "eject", (operator,), Authority.ADMISSION)


def set_center_parameters(parameters: CenterParameters) -> AdminCall:
    """Set AttestationCenter's parameters."""
    return AdminCall(abi.ATTESTATION_CENTER, "setParameters", (parameters,), Authority.PARAMETERS)


def set_stake_source(source: Address) -> AdminCall:
    """Name the contract that knows of stake held elsewhere; zero: none."""
    return AdminCall(abi.GOVERNANCE, "setStakeSource", (source,), Authority.PARAMETERS)


def set_token(token: Address, min_fee: Wei) -> AdminCall:
    """Set a token's least fee; zero forbids it for new projects."""
    return AdminCall(abi.MODEL_SUBMISSION, "setToken", (token, min_fee), Authority.PARAMETERS)


def admit_market(number: int, avs_logic: Address) -> AdminCall:
    """Let another market open tasks, for good. `avs_logic`: its hook, which names it."""
    return AdminCall(abi.ATTESTATION_CENTER, "admitMarket", (number, avs_logic), Authority.PARAMETERS)


def pause() -> AdminCall:
    """Stop new work for at most seven days."""
    return AdminCall(abi.ADMINISTRATION, "pause", (), Authority.PAUSE)


def unpause() -> AdminCall:
    """End the pause now."""
    return AdminCall(abi.ADMINISTRATION, "unpause", (), Authority.UNPAUSE)


def resolve(task_id: TaskId, *, is_overturned: bool) -> AdminCall:
    """Rule on a dispute."""
    return AdminCall(abi.ATTESTATION_CENTER, "resolve", (task_id, is_overturned), Authority.RESOLVER)


# ---- who may


@dataclass(frozen=True)
class Permission:
    """What the chain says about an account and one authority."""

    account_may: bool
    timelock_may: bool
    account_proposes: bool  # it can schedule at the timelock


def choose_route(permission: Permission, *, authority: Authority, account: Address) -> Route:
    """Return how the account can make the call. Raises Invalid(MISSING_ROLE)."""
    if permission.account_may:
        return Route.DIRECT
    if permission.timelock_may and permission.account_proposes:
        return Route.TIMELOCK
    missing = Role.PROPOSER.name if permission.timelock_may else authority.holders
    raise Invalid(Reason.MISSING_ROLE, "choose how to send", account=format_data(account), role=missing)


async def fetch_permission(rpc: Rpc, record: DeploymentRecord, account: Address, authority: Authority) -> Permission:
    """Ask the contracts what the account may do."""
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
    """Raise Invalid(MISSING_ROLE) unless the account has the role. EXECUTOR may be given to everyone."""
    accounts = (account, ANYONE) if role is Role.EXECUTOR else (account,)
    if not any(await fetch_has_roles(rpc, record.addresses, [(role, holder) for holder in accounts])):
        raise Invalid(Reason.MISSING_ROLE, "check role", account=format_data(account), role=role.name)


async def _is_authorised(rpc: Rpc, record: DeploymentRecord, account: Address, authority: Authority) -> bool:
    if authority is Authority.RESOLVER and not record.release.has_resolver_role:
        return account == record.parameters.resolver
    return any(await fetch_has_roles(rpc, record.addresses, [(role, account) for role in authority.value]))


async def simulate_from(rpc: Rpc, sender: Address, call: TimelockCall) -> None:
    """Raise Invalid(REVERTED) if the call would revert at the head. Any address can be the sender of a simulation."""
    with explain_reverts("simulate the timelock's call"):
        await rpc.w3.eth.call(build_request(call.target, call.data, sender=sender), LATEST)


# ---- what is there


@dataclass(frozen=True)
class Settings:
    """What the administrators decide, as it is on chain now."""

    is_paused: bool
    paused_until: int  # Unix seconds; of the last pause
    is_registration_open: bool
    center: CenterParameters
    limits: MarketLimits
    coin_min_fee: Wei
    admin_delay_s: int


async def fetch_settings(rpc: Rpc, record: DeploymentRecord) -> Settings:
    """Read all settings at one block."""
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
    return Settings(
        is_paused=views[0].parse(answers[0])[0],
        paused_until=views[1].parse(answers[1])[0],
        is_registration_open=views[2].parse(answers[2])[0],
        center=views[3].parse_struct(answers[3], CenterParameters),
        limits=views[4].parse_struct(answers[4], MarketLimits),
        coin_min_fee=Wei(views[5].parse(answers[5])[0]),
        admin_delay_s=views[6].parse(answers[6])[0],
    )


async def fetch_min_fee(rpc: Rpc, record: DeploymentRecord, token: Address) -> Wei:
    """Return a token's least fee; zero: new projects may not use it."""
    view = ViewCall(find_contract(record, abi.MODEL_SUBMISSION), "minFeeOf", (token,))
    head = await fetch_head(rpc)
    return Wei(view.parse((await fetch_views(rpc, head.block_hash, [view]))[0])[0])


# ---- words

_UNKNOWN: Final = "unknown contract"


def describe_call(record: DeploymentRecord, call: TimelockCall) -> str:
    """Return a call as text: `AvsGovernance.admit(0x…)`. What is not ours is shown as hex."""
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
    return text if text.isprintable() else repr(text)  # a proposer's text must not move a terminal's cursor
