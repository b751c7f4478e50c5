"""Verifies a deployment file against the chain: the chain id, the contracts' code, and their constructor values.

A wrong address would send stakes, bonds and votes to somebody else's contracts, so every program that spends money runs
these checks first.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.calls import LATEST, ViewCall, fetch_head, fetch_views, parse_header
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters
from zarathustra.chain.deployments.deployment import DeployedContract, DeploymentRecord
from zarathustra.chain.deployments.releases import DESKS, find_desk
from zarathustra.chain.deployments.roles import fetch_role_holders
from zarathustra.chain.nodes.answers import Parse
from zarathustra.chain.nodes.quantities import format_data, parse_data
from zarathustra.chain.nodes.rpc import Call, Rpc, fail_permanently_on, validate_chain_id
from zarathustra.chain.stored import MarketLimits
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.project import FIRST_MARKET, PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockHash


class Expectation(NamedTuple):
    """A contract getter and the value that it must return. A struct is a tuple of its fields."""

    contract: str
    getter: str
    value: object
    arguments: tuple[object, ...] = ()


class Change(NamedTuple):
    """A value that the administrators changed since the deployment."""

    contract: str
    getter: str
    at_deployment: object
    now: object


def list_fixed_values(record: DeploymentRecord) -> tuple[Expectation, ...]:
    """Return the expected values that constructors store permanently. Code hashes already cover the immutables."""
    (limits,) = record.get_contract(abi.MODEL_SUBMISSION).abi.functions["limits"].outputs
    known = build_market_limits(record.parameters)[: len(limits.components)]  # later releases only append fields
    return (Expectation(abi.MODEL_SUBMISSION, "limits", known),)


def list_first_values(record: DeploymentRecord) -> tuple[Expectation, ...]:
    """Return the expected initial values of the parameters that administrators can change."""
    parameters, admin = record.parameters, record.parameters.admin
    values = (
        Expectation(abi.ADMINISTRATION, "defaultAdminDelay", parameters.admin_delay_s),
        Expectation(abi.ADMINISTRATION, "isPaused", False),
        Expectation(abi.GOVERNANCE, "isRegistrationOpen", parameters.is_registration_open),
        Expectation(abi.GOVERNANCE, "logic", ZERO_ADDRESS),
        Expectation(abi.ATTESTATION_CENTER, "parameters", build_center_parameters(parameters)),
        Expectation(abi.MODEL_SUBMISSION, "minFeeOf", parameters.coin_min_fee, (ZERO_ADDRESS,)),
    )
    if not isinstance(admin, TimelockParameters):
        return values
    return (*values, Expectation(abi.TIMELOCK, "getMinDelay", admin.delay_s))


def build_center_parameters(parameters: DeploymentParameters) -> tuple[int, ...]:
    """Return the fields of AttestationCenter's `Parameters` struct, in Solidity order."""
    return (
        parameters.min_operators,
        parameters.turn_blocks,
        parameters.guilty_slash_bps,
        parameters.conflict_slash_bps,
        parameters.overturned_slash_bps,
    )


def build_market_limits(parameters: DeploymentParameters, *, market: int = FIRST_MARKET) -> tuple[int, ...]:
    """Return the fields of ModelSubmission's `Limits` struct, in Solidity order."""
    return (
        parameters.max_pending,
        parameters.max_pending_per_account,
        parameters.open_timeout,
        parameters.min_attempt_blocks,
        parameters.min_dispute_blocks,
        parameters.max_dispute_blocks,
        parameters.resolve_blocks,
        parameters.dispute_bond,
        parameters.coin_min_fee,
        market * PROJECTS_OF_MARKET,
    )


async def validate_deployment(rpc: Rpc, record: DeploymentRecord) -> None:
    """Verify that the contracts on chain have the code and fixed values that the deployment record describes.

    Raises Invalid(BAD_SETTING) if the node is on another chain, Invalid(WRONG_DEPLOYMENT) if code or a fixed value
    differs on every node, and Retry(RPC_ERROR) if no node has synced to the deployment's block yet.
    """
    await validate_chain_id(rpc, record.chain_id)
    deployed_at = max([record.deployed_at, *(market.deployed_at for market in record.markets)])
    head = await rpc.call("eth_getBlockByNumber", LATEST, False, parse=partial(_parse_synced_head, deployed_at))
    await _validate_code(rpc, head.block_hash, list_contracts(record))
    await _validate_code(rpc, head.block_hash, list_desks(record))
    await _validate_values(rpc, head.block_hash, record, list_fixed_values(record))
    await _validate_market_numbers(rpc, head.block_hash, record)


def _parse_synced_head(deployed_at: int, answer: Any) -> Header:
    head = parse_header(answer)
    if head.number < deployed_at:
        raise Retry(Reason.RPC_ERROR, "node is behind the deployment", head=head.number, deployed_at=deployed_at)
    return head


async def validate_new_deployment(rpc: Rpc, record: DeploymentRecord) -> None:
    """Verify a fresh deployment like `validate_deployment`, and also its initial parameters and role holders."""
    await validate_deployment(rpc, record)
    head = await fetch_head(rpc)
    await _validate_values(rpc, head.block_hash, record, list_first_values(record))
    holders = await fetch_role_holders(rpc, record.addresses, record.deployed_at)
    for role, expected in record.roles.items():
        if set(holders[role]) != set(expected):
            found = ", ".join(map(format_data, holders[role]))
            raise Invalid(Reason.WRONG_DEPLOYMENT, "role has other holders", role=role.name, found=found)


async def fetch_changes(rpc: Rpc, record: DeploymentRecord) -> list[Change]:
    """Return the parameters that administrators have changed since deployment. Validate the deployment first."""
    expectations = list_first_values(record)
    head = await fetch_head(rpc)
    values = await _fetch_values(rpc, head.block_hash, record, expectations)
    return [
        Change(item.contract, item.getter, item.value, found)
        for item, found in zip(expectations, values, strict=True)
        if found != item.value
    ]


async def fetch_contracts(rpc: Rpc, addresses: dict[str, Address]) -> dict[str, DeployedContract]:
    """Return each contract's address and current code hash.

    Raises Retry(RPC_ERROR) if an address has no code yet, which means that the node lags behind the one that mined it.
    """
    head = await fetch_head(rpc)

    def parse(answer: Any) -> bytes:
        if not (code := parse_data(answer)):
            raise Retry(Reason.RPC_ERROR, "node does not have all contracts yet", head=head.number)
        return code

    codes = await rpc.call_many([_build_code_call(head.block_hash, address, parse) for address in addresses.values()])
    return {
        name: DeployedContract(address, keccak(code))
        for (name, address), code in zip(addresses.items(), codes, strict=True)
    }


def list_contracts(record: DeploymentRecord) -> list[tuple[str, DeployedContract]]:
    """Return all contracts in a deployment with display names, those of additional markets last."""
    later = [
        (f"{name} of market {market.number}", contract)
        for market in record.markets
        for name, contract in market.contracts.items()
    ]
    return [*record.listed_contracts.items(), *later]


def list_desks(record: DeploymentRecord) -> list[tuple[str, DeployedContract]]:
    """Return the address and code hash of each contract that a market or its Holdout delegatecalls.

    Raises Invalid(WRONG_DEPLOYMENT) for an unknown release.
    """
    markets = [(record.release, record.addresses)]
    markets += [(record.find_release_of(market), record.addresses | market.addresses) for market in record.markets]
    return [
        (name, DeployedContract(desk[0], keccak(desk[1])))
        for release, addresses in markets
        for name in DESKS
        if (desk := find_desk(release, record.chain_id, addresses, record.parameters, name))
    ]


async def _validate_code(rpc: Rpc, block: BlockHash, contracts: Sequence[tuple[str, DeployedContract]]) -> None:
    calls = [
        _build_code_call(block, contract.address, partial(_check_code, name, contract)) for name, contract in contracts
    ]
    with fail_permanently_on(Reason.WRONG_DEPLOYMENT):
        await rpc.call_many(calls)


def _check_code(name: str, contract: DeployedContract, answer: Any) -> None:
    code, place = parse_data(answer), {"contract": name, "address": format_data(contract.address)}
    if not code:
        raise Retry(Reason.WRONG_DEPLOYMENT, "address has no code", **place)
    if keccak(code) != contract.code_hash:
        raise Retry(Reason.WRONG_DEPLOYMENT, "code differs", **place, found=format_data(keccak(code)))


async def _validate_market_numbers(rpc: Rpc, block: BlockHash, record: DeploymentRecord) -> None:
    """Raise Invalid(WRONG_DEPLOYMENT) if an additional market's number on chain differs from the one in the file."""
    center = record.get_contract(abi.ATTESTATION_CENTER)
    for market in record.deployment.later_markets:
        first = market.number * PROJECTS_OF_MARKET
        contract = Contract(market.release.load_abi(abi.MODEL_SUBMISSION), market.model_submission)
        views = [ViewCall(contract, "limits"), ViewCall(center, "marketOf", (first,))]
        limits, admitted = await fetch_views(rpc, block, views)
        is_counted_so = views[0].parse_struct(limits, MarketLimits).first_project == first
        (address,) = views[1].parse(admitted)
        if not is_counted_so or address not in {ZERO_ADDRESS, market.model_submission}:
            raise Invalid(Reason.WRONG_DEPLOYMENT, "market has another number", number=market.number)


async def fetch_codes(rpc: Rpc, block: BlockHash, addresses: Sequence[Address]) -> list[bytes]:
    """Return the code at each address, which is empty if there is no contract."""
    return await rpc.call_many([_build_code_call(block, address, parse_data) for address in addresses])


def _build_code_call(block: BlockHash, address: Address, parse: Parse) -> Call:
    return Call("eth_getCode", (format_data(address), {"blockHash": format_data(block)}), parse)


async def _validate_values(
    rpc: Rpc, block: BlockHash, record: DeploymentRecord, expectations: Sequence[Expectation]
) -> None:
    await _fetch_values(rpc, block, record, expectations, parse=_check_value)


def _parse_value(item: Expectation, view: ViewCall, answer: Any) -> Any:
    """Decode a getter's result. If no node returns bytes that decode, the contract is the wrong one."""
    parse_data(answer)  # anything but bytes is the node's fault
    try:
        (found,) = view.parse(answer)
    except Retry as error:
        raise Retry(
            Reason.WRONG_DEPLOYMENT, "contract lacks a value", contract=item.contract, getter=item.getter
        ) from error
    return found


def _check_value(item: Expectation, view: ViewCall, answer: Any) -> None:
    if (found := _parse_value(item, view, answer)) != item.value:
        raise Retry(
            Reason.WRONG_DEPLOYMENT,
            "contract has another value",
            contract=item.contract,
            getter=item.getter,
            found=format_value(found),
            expected=format_value(item.value),
        )


async def _fetch_values(
    rpc: Rpc,
    block: BlockHash,
    record: DeploymentRecord,
    expectations: Sequence[Expectation],
    *,
    parse: Callable[[Expectation, ViewCall, Any], Any] = _parse_value,
) -> list[Any]:
    """Call the getters and return their parsed results. Raises Invalid(WRONG_DEPLOYMENT) if a contract lacks one."""
    calls = []
    for item in expectations:
        view = ViewCall(record.get_contract(item.contract), item.getter, item.arguments)
        calls.append(view.to_call(block)._replace(parse=partial(parse, item, view)))
    with fail_permanently_on(Reason.WRONG_DEPLOYMENT):
        try:
            return await rpc.call_many(calls)
        except Invalid as error:
            raise Invalid(Reason.WRONG_DEPLOYMENT, "a contract's getter reverts") from error


def format_value(value: object) -> str:
    """Format a value that a getter returned."""
    return format_data(value) if isinstance(value, bytes) else str(value)
