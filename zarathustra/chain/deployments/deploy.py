"""Deploys all contracts. They refer to each other by addresses that are precomputed from their factory's nonces."""

from collections.abc import Iterable
from dataclasses import astuple, dataclass, replace
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, encode_call, load_abi
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters, TokenParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord, MarketRecord
from zarathustra.chain.deployments.factory import (
    OnStep,
    Planner,
    Progress,
    Step,
    fetch_attempts,
    fetch_first_block,
    find_or_create,
    finish,
    ignore_step,
    insist,
    plan_one,
)
from zarathustra.chain.deployments.immutables import FIRST_NONCE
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
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.errors import Invalid
from zarathustra.core.project import FIRST_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei

ORDER: Final = (
    abi.ADMINISTRATION,
    abi.GOVERNANCE,
    abi.AVS_LOGIC,
    abi.ATTESTATION_CENTER,
    abi.HOLDOUT_DESK,
    abi.HOLDOUT,
    abi.PROJECT_DESK,
    abi.OFFER_DESK,
    abi.MODEL_SUBMISSION,  # last, because its constructor checks the links between the others
)


@dataclass(frozen=True)
class Plan:
    """The contracts that a factory or an account will deploy with consecutive nonces."""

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
    arguments = build_arguments(addresses, parameters)
    steps = [Step(name, first_nonce + step, addresses[name], arguments[name]) for step, name in enumerate(names)]
    return Plan(deployer, parameters, tuple(steps))


async def deploy(
    sender: Sender,
    rpc: Rpc,
    parameters: DeploymentParameters,
    *,
    chain_id: int,
    on_step: OnStep = ignore_step,
    may_reuse: bool = False,
) -> DeploymentRecord:
    """Deploy all contracts, or the rest of this key's unfinished deployment, and verify them. The key gets no role.

    `on_step` is called after each transaction. With `may_reuse`, a finished deployment that nobody has used is returned
    too, because its run may have stopped before it saved the result.

    Raises Invalid(BAD_SETTING) before sending anything if a parameter does not fit its Solidity type, Invalid(REVERTED)
    if a constructor reverts, and Invalid(WRONG_DEPLOYMENT) if a contract differs from the plan.
    """
    progress = await fetch_progress(rpc, sender.address, parameters, chain_id=chain_id, may_reuse=may_reuse)
    finished = await finish(sender, rpc, progress, on_step=on_step)
    return await insist(lambda: _fetch_new_record(rpc, finished, sender.address, parameters, chain_id))


async def fetch_progress(
    rpc: Rpc, deployer: Address, parameters: DeploymentParameters, *, chain_id: int, may_reuse: bool
) -> Progress:
    """Return the attempt that `deploy` would continue, or a new one."""

    def plan(factory: Address) -> tuple[Step, ...]:
        planned = plan_deployment(factory, FIRST_NONCE, parameters)
        nonce, governance = FIRST_NONCE + len(planned.steps), planned.addresses[abi.GOVERNANCE]
        gateways = Step(abi.GATEWAYS, nonce, compute_contract_address(factory, nonce), (governance,))
        operator_keys = Step(abi.OPERATOR_KEYS, nonce + 1, compute_contract_address(factory, nonce + 1), ())
        return (*planned.steps, gateways, operator_keys)

    *earlier, new = await fetch_attempts(rpc, deployer, plan)
    for progress in earlier:
        if progress.remaining or (may_reuse and await _is_unused(rpc, progress, deployer, parameters, chain_id)):
            return progress
    return new


async def _is_unused(
    rpc: Rpc, finished: Progress, deployer: Address, parameters: DeploymentParameters, chain_id: int
) -> bool:
    """Return whether a deployment has its initial parameters and roles, and neither operators nor projects."""
    governance, market = (
        Contract(load_abi(name), finished.addresses[name]) for name in (abi.GOVERNANCE, abi.MODEL_SUBMISSION)
    )
    for view in (
        ViewCall(governance, "operatorAt", (0,)),
        ViewCall(governance, "latestVersion"),
        ViewCall(market, "projectCount"),
    ):
        if view.parse(await fetch_view(rpc, view))[0] not in (0, ZERO_ADDRESS):
            return False
    try:
        await _fetch_new_record(rpc, finished, deployer, parameters, chain_id)
    except Invalid as error:
        if error.reason is not Reason.WRONG_DEPLOYMENT:
            raise
        return False
    return True


async def _fetch_new_record(
    rpc: Rpc, finished: Progress, deployer: Address, parameters: DeploymentParameters, chain_id: int
) -> DeploymentRecord:
    contracts = await fetch_contracts(rpc, finished.addresses)
    gateways, keys = contracts.pop(abi.GATEWAYS), contracts.pop(abi.OPERATOR_KEYS)
    block = await fetch_first_block(rpc, finished)
    record = DeploymentRecord(chain_id, deployer, block, contracts, parameters, gateways=gateways, operator_keys=keys)
    await validate_new_deployment(rpc, record)
    return record


async def add_gateways(
    sender: Sender, rpc: Rpc, record: DeploymentRecord, *, on_step: OnStep = ignore_step
) -> DeploymentRecord:
    """Deploy the Gateways contract for a deployment of any release, and return the updated deployment record.

    Any account may do this, and it is safe to repeat.
    """
    plan = plan_one(abi.GATEWAYS, record.addresses[abi.GOVERNANCE])
    finished = await find_or_create(sender, rpc, plan, on_step=on_step)
    deployed = await insist(lambda: fetch_contracts(rpc, finished.addresses))
    return replace(record, gateways=deployed[abi.GATEWAYS])


async def add_operator_keys(sender: Sender, rpc: Rpc, record: DeploymentRecord) -> DeploymentRecord:
    """Deploy the OperatorKeys contract for a deployment that lacks it, and return the updated deployment record.

    Any account may do this, and it is safe to repeat.
    """
    if record.operator_keys is not None:
        return record
    finished = await find_or_create(sender, rpc, plan_one(abi.OPERATOR_KEYS))
    deployed = await insist(lambda: fetch_contracts(rpc, finished.addresses))
    return replace(record, operator_keys=deployed[abi.OPERATOR_KEYS])


def validate_takes_markets(record: DeploymentRecord) -> None:
    """Raise Invalid(EARLIER_CONTRACTS) if a deployment cannot get a further market."""
    encode_call(record.get_contract(abi.ATTESTATION_CENTER).abi, "admitMarket", FIRST_MARKET, ZERO_ADDRESS)


async def deploy_market(
    sender: Sender, rpc: Rpc, record: DeploymentRecord, number: int, *, tokens: Iterable[Address] = ()
) -> DeploymentRecord:
    """Deploy an additional market (the contracts that hold projects), and return the updated deployment record.

    The new market shares the deployment's operators and copies the first market's limits. It uses the newest contract
    code, so it supports competitions even if the first market does not. It cannot request evaluations until the call
    from `administration.admit_market` is executed. A repeated call pays only for the missing contracts. Raises
    Invalid(BAD_SETTING | REVERTED | WRONG_DEPLOYMENT) for the same causes as `deploy`, and Invalid(EARLIER_CONTRACTS)
    if the deployment does not support several markets.

    ETH and `tokens` keep the minimum fees and prize caps that they have in the newest market so far. OperatorKeys is
    deployed too, if it is missing.
    """
    validate_takes_markets(record)
    record = await add_operator_keys(sender, rpc, record)
    finished = await find_or_create(sender, rpc, await fetch_market_plan(rpc, record, number, tokens))
    contracts = await insist(lambda: fetch_contracts(rpc, finished.addresses))
    market = MarketRecord(number, await insist(lambda: fetch_first_block(rpc, finished)), contracts)
    markets = sorted((*record.markets, market), key=lambda one: one.number)
    extended = replace(record, markets=tuple(markets))
    await insist(lambda: validate_deployment(rpc, extended))
    return extended


async def fetch_market_plan(rpc: Rpc, record: DeploymentRecord, number: int, tokens: Iterable[Address]) -> Planner:
    """Return the plan that `deploy_market` follows."""
    parameters = replace(record.parameters, tokens=await _fetch_tokens(rpc, record, tokens), coin_prize_cap=Wei(0))

    def plan(factory: Address) -> list[Step]:
        nonces = dict(enumerate(MARKET_CONTRACTS, FIRST_NONCE))
        own = {name: compute_contract_address(factory, nonce) for nonce, name in nonces.items()}
        arguments = build_arguments(record.addresses | own, parameters, market=number)
        return [Step(name, nonce, own[name], arguments[name]) for nonce, name in nonces.items()]

    return plan


async def _fetch_tokens(rpc: Rpc, record: DeploymentRecord, tokens: Iterable[Address]) -> tuple[TokenParameters, ...]:
    """Return the newest market's terms for ETH and `tokens`. If it forbids ETH, that gets its original minimum fee."""
    market, found = record.deployment.get_newest_market(), []
    for token in (ZERO_ADDRESS, *tokens):
        min_fee = await fetch_min_fee(rpc, market, token)
        if token == ZERO_ADDRESS:
            min_fee = min_fee or record.parameters.coin_min_fee
        found.append(TokenParameters(token, min_fee, await fetch_prize_cap(rpc, market, token)))
    return tuple(found)


def _list_initial_tokens(parameters: DeploymentParameters) -> tuple[TokenParameters, ...]:
    coin = TokenParameters(ZERO_ADDRESS, parameters.coin_min_fee, parameters.coin_prize_cap)
    return (coin, *parameters.tokens) if coin.prize_cap else parameters.tokens


def build_arguments(
    addresses: dict[str, Address], parameters: DeploymentParameters, *, market: int = FIRST_MARKET
) -> dict[str, tuple[object, ...]]:
    """Return each contract's constructor arguments, in the order of its Solidity signature."""
    timelock = parameters.admin if isinstance(parameters.admin, TimelockParameters) else None
    admin = parameters.admin if timelock is None else addresses[abi.TIMELOCK]
    desk = addresses[abi.ADMINISTRATION], addresses[abi.ATTESTATION_CENTER], parameters.treasury, addresses[abi.HOLDOUT]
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
        abi.HOLDOUT_DESK: (),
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
            addresses[abi.HOLDOUT_DESK],
        ),
        abi.PROJECT_DESK: desk,
        abi.OFFER_DESK: desk,
        abi.MODEL_SUBMISSION: (
            addresses[abi.ADMINISTRATION],
            addresses[abi.GOVERNANCE],
            addresses[abi.ATTESTATION_CENTER],
            addresses[abi.AVS_LOGIC],
            parameters.treasury,
            addresses[abi.HOLDOUT],
            addresses[abi.PROJECT_DESK],
            addresses[abi.OFFER_DESK],
            build_market_limits(parameters, market=market),
            tuple(map(astuple, _list_initial_tokens(parameters))),
        ),
    }
