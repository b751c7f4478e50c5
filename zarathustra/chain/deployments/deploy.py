"""Deploys all contracts. They refer to each other by addresses that are precomputed from the deployer's nonce."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import astuple, dataclass, replace
from typing import Final, TypeVar

from zarathustra.chain import abi
from zarathustra.chain.abi import encode_arguments, encode_call, load_abi
from zarathustra.chain.codec import CodecError
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters, TokenParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord, MarketRecord
from zarathustra.chain.deployments.releases import MARKET_CONTRACTS
from zarathustra.chain.deployments.wiring import (
    build_center_parameters,
    build_market_limits,
    fetch_contracts,
    validate_deployment,
    validate_new_deployment,
)
from zarathustra.chain.deposits import fetch_min_fee, fetch_prize_cap
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import FIRST_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei

# The contracts are already paid for when we read them back, so retry while a node lags or restarts.
READ_ATTEMPTS: Final = 30
READ_PAUSE_S: Final = 1.0

ORDER: Final = (
    abi.ADMINISTRATION,
    abi.GOVERNANCE,
    abi.AVS_LOGIC,
    abi.ATTESTATION_CENTER,
    abi.HOLDOUT,
    abi.PROJECT_DESK,
    abi.MODEL_SUBMISSION,  # last, because its constructor checks the links between the others
)

T = TypeVar("T")


@dataclass(frozen=True)
class Step:
    """One contract to deploy, with its precomputed address and its constructor arguments."""

    contract: str
    nonce: int
    address: Address
    arguments: tuple[object, ...]


@dataclass(frozen=True)
class Plan:
    """The contracts that an account will deploy with consecutive nonces."""

    deployer: Address
    parameters: DeploymentParameters
    steps: tuple[Step, ...]

    @property
    def addresses(self) -> dict[str, Address]:
        return {step.contract: step.address for step in self.steps}


def plan_deployment(deployer: Address, first_nonce: int, parameters: DeploymentParameters) -> Plan:
    """Compute the address and constructor arguments of every contract. A timelock, if any, is deployed first."""
    has_timelock = isinstance(parameters.admin, TimelockParameters)
    names = (abi.TIMELOCK, *ORDER) if has_timelock else ORDER
    addresses = {name: compute_contract_address(deployer, first_nonce + step) for step, name in enumerate(names)}
    arguments = _build_arguments(addresses, parameters)
    steps = [Step(name, first_nonce + step, addresses[name], arguments[name]) for step, name in enumerate(names)]
    return Plan(deployer, parameters, tuple(steps))


def ignore_step(_step: Step, _receipt: Receipt) -> None:
    """Do nothing. This is the default `on_step` callback."""


async def deploy(
    sender: Sender,
    rpc: Rpc,
    parameters: DeploymentParameters,
    *,
    chain_id: int,
    on_step: Callable[[Step, Receipt], None] = ignore_step,
) -> DeploymentRecord:
    """Deploy all contracts with consecutive nonces, then verify them on chain. The deployer gets no role.

    The key must send nothing else meanwhile. `on_step` is called after each contract.

    Raises Invalid(BAD_SETTING) before sending anything if a parameter does not fit its Solidity type, Invalid(REVERTED)
    if a constructor reverts, and Invalid(WRONG_DEPLOYMENT) if a contract differs from the plan. After a failure, the
    contracts deployed so far are useless, and the deployment must start over.
    """
    plan = plan_deployment(sender.address, await sender.fetch_next_nonce(), parameters)
    codes = [build_creation_code(step.contract, step.arguments) for step in plan.steps]
    blocks = []
    for step, code in zip(plan.steps, codes, strict=True):
        mined = await sender.send(Transaction(None, code))
        await _require_nonce(sender, step)
        blocks.append(mined.receipt.block_number)
        on_step(step, mined.receipt)

    record = DeploymentRecord(
        chain_id=chain_id,
        deployer=sender.address,
        deployed_at=min(blocks),
        contracts=await insist(lambda: fetch_contracts(rpc, plan.addresses)),
        parameters=parameters,
    )
    await insist(lambda: validate_new_deployment(rpc, record))
    return await add_gateways(sender, rpc, record, on_step=on_step)


async def add_gateways(
    sender: Sender, rpc: Rpc, record: DeploymentRecord, *, on_step: Callable[[Step, Receipt], None] = ignore_step
) -> DeploymentRecord:
    """Deploy the Gateways contract for a deployment of any release, and return the updated deployment record.

    Any account may do this. Raises Invalid(WRONG_DEPLOYMENT) if its key sends another transaction meanwhile.
    """
    nonce = await sender.fetch_next_nonce()
    address = compute_contract_address(sender.address, nonce)
    step = Step(abi.GATEWAYS, nonce, address, (record.addresses[abi.GOVERNANCE],))
    mined = await sender.send(Transaction(None, build_creation_code(step.contract, step.arguments)))
    await _require_nonce(sender, step)
    on_step(step, mined.receipt)
    deployed = await insist(lambda: fetch_contracts(rpc, {abi.GATEWAYS: address}))
    return replace(record, gateways=deployed[abi.GATEWAYS])


async def deploy_market(
    sender: Sender, rpc: Rpc, record: DeploymentRecord, number: int, *, tokens: Iterable[Address] = ()
) -> DeploymentRecord:
    """Deploy an additional market (the contracts that hold projects), and return the updated deployment record.

    The new market shares the deployment's operators and copies the first market's limits. It uses the newest contract
    code, so it supports competitions even if the first market does not. It cannot request evaluations until the call
    from `administration.admit_market` is executed. The deploying key must send no other transaction meanwhile. Raises
    Invalid(BAD_SETTING | REVERTED | WRONG_DEPLOYMENT) for the same causes as `deploy`, and Invalid(EARLIER_CONTRACTS)
    if the deployment does not support several markets.

    ETH and `tokens` keep the minimum fees and prize caps that they have in the newest market so far.
    """
    encode_call(record.get_contract(abi.ATTESTATION_CENTER).abi, "admitMarket", number, ZERO_ADDRESS)
    nonce = await sender.fetch_next_nonce()
    own = {name: compute_contract_address(sender.address, nonce + step) for step, name in enumerate(MARKET_CONTRACTS)}
    parameters = replace(record.parameters, tokens=await _fetch_tokens(rpc, record, tokens), coin_prize_cap=Wei(0))
    arguments = _build_arguments(record.addresses | own, parameters, market=number)
    blocks = []
    for step, name in enumerate(MARKET_CONTRACTS):
        mined = await sender.send(Transaction(None, build_creation_code(name, arguments[name])))
        await _require_nonce(sender, Step(name, nonce + step, own[name], arguments[name]))
        blocks.append(mined.receipt.block_number)

    market = MarketRecord(number, min(blocks), await insist(lambda: fetch_contracts(rpc, own)))
    markets = sorted((*record.markets, market), key=lambda one: one.number)
    extended = replace(record, markets=tuple(markets))
    await insist(lambda: validate_deployment(rpc, extended))
    return extended


async def _fetch_tokens(rpc: Rpc, record: DeploymentRecord, tokens: Iterable[Address]) -> tuple[TokenParameters, ...]:
    """Return the newest market's terms for ETH and `tokens`. If it forbids ETH, that gets its original minimum fee."""
    market, found = record.deployment.get_newest_market(), []
    for token in (ZERO_ADDRESS, *tokens):
        min_fee = await fetch_min_fee(rpc, market, token)
        if token == ZERO_ADDRESS:
            min_fee = min_fee or record.parameters.coin_min_fee
        found.append(TokenParameters(token, min_fee, await fetch_prize_cap(rpc, market, token)))
    return tuple(found)


async def insist(read: Callable[[], Awaitable[T]], *, pause_s: float = READ_PAUSE_S) -> T:
    """Call `read`, retrying on Retry up to READ_ATTEMPTS times. The last attempt's error propagates."""
    for _ in range(READ_ATTEMPTS - 1):
        try:
            return await read()
        except Retry:
            await asyncio.sleep(pause_s)
    return await read()


def build_creation_code(name: str, arguments: tuple[object, ...]) -> bytes:
    """Return a contract's bytecode followed by its ABI-encoded constructor arguments.

    Raises Invalid(BAD_SETTING) if an argument does not fit its Solidity type.
    """
    contract = load_abi(name)
    try:
        return contract.bytecode + encode_arguments(contract.constructor_inputs, arguments)
    except CodecError as error:
        raise Invalid(Reason.BAD_SETTING, "encode constructor", contract=name, cause=error) from error


async def _require_nonce(sender: Sender, step: Step) -> None:
    """Raise Invalid(WRONG_DEPLOYMENT) if another program used one of our nonces, which shifts all later addresses."""
    used = await sender.fetch_next_nonce() - 1
    if used != step.nonce:
        raise Invalid(
            Reason.WRONG_DEPLOYMENT,
            "another program used this key: a contract is not at the computed address",
            contract=step.contract,
            nonce=used,
            expected=step.nonce,
        )


def _list_initial_tokens(parameters: DeploymentParameters) -> tuple[TokenParameters, ...]:
    coin = TokenParameters(ZERO_ADDRESS, parameters.coin_min_fee, parameters.coin_prize_cap)
    return (coin, *parameters.tokens) if coin.prize_cap else parameters.tokens


def _build_arguments(
    addresses: dict[str, Address], parameters: DeploymentParameters, *, market: int = FIRST_MARKET
) -> dict[str, tuple[object, ...]]:
    """Return each contract's constructor arguments, in the order of its Solidity signature."""
    timelock = parameters.admin if isinstance(parameters.admin, TimelockParameters) else None
    admin = parameters.admin if timelock is None else addresses[abi.TIMELOCK]
    return {
        abi.TIMELOCK: () if timelock is None else (timelock.delay_s, timelock.proposers, timelock.executors),
        abi.ADMINISTRATION: (
            admin,
            parameters.guardian,
            parameters.resolver,
            parameters.admin_delay_s,
            addresses[abi.ATTESTATION_CENTER],
        ),
        abi.GOVERNANCE: (
            addresses[abi.ADMINISTRATION],
            addresses[abi.ATTESTATION_CENTER],
            parameters.stake_token,
            (
                parameters.min_stake,
                parameters.epoch_blocks,
                parameters.unbonding_blocks,
                parameters.activation_delay,
            ),
            parameters.is_registration_open,
            parameters.founders,
        ),
        abi.AVS_LOGIC: (addresses[abi.ATTESTATION_CENTER], addresses[abi.MODEL_SUBMISSION]),
        abi.ATTESTATION_CENTER: (
            (
                addresses[abi.ADMINISTRATION],
                addresses[abi.GOVERNANCE],
                addresses[abi.AVS_LOGIC],
                addresses[abi.MODEL_SUBMISSION],
                parameters.treasury,
            ),
            build_center_parameters(parameters),
        ),
        abi.HOLDOUT: (
            addresses[abi.MODEL_SUBMISSION],
            addresses[abi.ADMINISTRATION],
            parameters.treasury,
            parameters.release_delay_s,
            parameters.claim_time_s,
            parameters.turn_time_s,
            (
                parameters.cancel_time_s,
                parameters.release_time_s,
                parameters.idle_time_s,
                parameters.backstop_time_s,
                parameters.competition_attempt_blocks,
                parameters.competition_attempts,
            ),
        ),
        abi.PROJECT_DESK: (
            addresses[abi.ADMINISTRATION],
            addresses[abi.ATTESTATION_CENTER],
            parameters.treasury,
            addresses[abi.HOLDOUT],
        ),
        abi.MODEL_SUBMISSION: (
            addresses[abi.ADMINISTRATION],
            addresses[abi.GOVERNANCE],
            addresses[abi.ATTESTATION_CENTER],
            addresses[abi.AVS_LOGIC],
            parameters.treasury,
            addresses[abi.HOLDOUT],
            addresses[abi.PROJECT_DESK],
            build_market_limits(parameters, market=market),
            tuple(map(astuple, _list_initial_tokens(parameters))),
        ),
    }
