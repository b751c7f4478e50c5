"""Deploys the contracts of earlier releases. Existing networks still run them, but only tests deploy them."""

from collections.abc import Mapping
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import encode_arguments
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.deploy import ORDER as NEWEST_ORDER
from zarathustra.chain.deployments.deploy import build_arguments
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.factory import Step
from zarathustra.chain.deployments.releases import FIRST, SECOND, THIRD, Release
from zarathustra.chain.deployments.wiring import build_center_parameters, build_market_limits, fetch_contracts
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.sending.transactions import Sender, Transaction
from zarathustra.core.types import ZERO_ADDRESS, Address

ORDER: Final = (abi.ADMINISTRATION, abi.GOVERNANCE, abi.AVS_LOGIC, abi.ATTESTATION_CENTER, abi.MODEL_SUBMISSION)


async def deploy_earlier(
    sender: Sender, rpc: Rpc, parameters: DeploymentParameters, *, chain_id: int, release: Release
) -> DeploymentRecord:
    """Deploy an earlier release's contracts with a plain account as admin, like `chain.deployments.deploy.deploy`."""
    nonce = await sender.fetch_next_nonce()
    steps = _plan_steps(release, sender.address, nonce, parameters)
    addresses = {step.contract: step.address for step in steps}
    blocks = []
    for step in steps:
        contract = release.load_abi(step.contract)
        code = contract.bytecode + encode_arguments(contract.constructor_inputs, step.arguments)
        blocks.append((await sender.send(Transaction(None, code))).receipt.block_number)
    contracts = dict(await fetch_contracts(rpc, addresses))
    gateways, operator_keys = contracts.pop(abi.GATEWAYS, None), contracts.pop(abi.OPERATOR_KEYS, None)
    return DeploymentRecord(
        chain_id=chain_id,
        deployer=sender.address,
        deployed_at=min(blocks),
        contracts=contracts,
        parameters=parameters,
        gateways=gateways,
        operator_keys=operator_keys,
    )


def _plan_steps(release: Release, deployer: Address, nonce: int, parameters: DeploymentParameters) -> tuple[Step, ...]:
    order = [name for name in NEWEST_ORDER if name in release.contracts]
    if isinstance(parameters.admin, TimelockParameters):
        order.insert(0, abi.TIMELOCK)
    if release.seals_models:
        order += [abi.GATEWAYS, abi.OPERATOR_KEYS]
    addresses = {name: compute_contract_address(deployer, nonce + step) for step, name in enumerate(order)}
    early = {FIRST: list_first_arguments, SECOND: list_second_arguments, THIRD: list_third_arguments}
    if release in early:
        arguments = early[release](addresses, parameters)
    else:  # apart from OfferDesk, later releases only append constructor arguments
        newest = build_arguments(
            {abi.HOLDOUT_DESK: ZERO_ADDRESS, abi.OFFER_DESK: ZERO_ADDRESS, **addresses}, parameters
        )
        if not release.seals_models:
            *wiring, _offer_desk, limits, tokens = newest[abi.MODEL_SUBMISSION]
            newest[abi.MODEL_SUBMISSION] = (*wiring, limits, tokens)
        newest |= {abi.GATEWAYS: (addresses[abi.GOVERNANCE],), abi.OPERATOR_KEYS: ()}
        arguments = {name: newest[name][: len(release.load_abi(name).constructor_inputs)] for name in order}
    return tuple(Step(name, nonce + step, addresses[name], arguments[name]) for step, name in enumerate(order))


def list_third_arguments(
    addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> Mapping[str, tuple[object, ...]]:
    """Return the constructor arguments of 0.3.0, which added Holdout."""
    second = list_second_arguments(addresses, parameters)
    *wiring, limits = second[abi.MODEL_SUBMISSION]
    periods = parameters.release_delay_s, parameters.claim_time_s, parameters.turn_time_s
    return {
        **second,
        abi.HOLDOUT: (addresses[abi.MODEL_SUBMISSION], addresses[abi.ADMINISTRATION], parameters.treasury, *periods),
        abi.MODEL_SUBMISSION: (*wiring, addresses[abi.HOLDOUT], limits),
    }


def list_second_arguments(
    addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> Mapping[str, tuple[object, ...]]:
    """Return the constructor arguments of 0.2.0, in which the resolver is a role and markets are numbered."""
    administration, governance, logic, center, market = (addresses[name] for name in ORDER)
    treasury = parameters.treasury
    return {
        **list_first_arguments(addresses, parameters),
        abi.ADMINISTRATION: (
            parameters.admin,
            parameters.guardian,
            parameters.resolver,
            parameters.admin_delay_s,
            center,
        ),
        abi.ATTESTATION_CENTER: (
            (administration, governance, logic, market, treasury),
            build_center_parameters(parameters),
        ),
        abi.MODEL_SUBMISSION: (administration, governance, center, logic, treasury, build_market_limits(parameters)),
    }


def list_first_arguments(
    addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> Mapping[str, tuple[object, ...]]:
    """Return the constructor arguments of 0.1.0, in declaration order."""
    administration, governance, logic, center, market = (addresses[name] for name in ORDER)
    return {
        abi.ADMINISTRATION: (parameters.admin, parameters.guardian, parameters.admin_delay_s, center),
        abi.GOVERNANCE: (
            administration,
            center,
            parameters.stake_token,
            (
                parameters.min_stake,
                parameters.epoch_blocks,
                parameters.unbonding_blocks,
                parameters.activation_delay,
            ),
            parameters.is_registration_open,
        ),
        abi.AVS_LOGIC: (center, market),
        abi.ATTESTATION_CENTER: (
            (administration, governance, logic, market, parameters.resolver, parameters.treasury),
            (
                parameters.min_operators,
                parameters.turn_blocks,
                parameters.guilty_slash_bps,
                parameters.conflict_slash_bps,
                parameters.overturned_slash_bps,
            ),
        ),
        abi.MODEL_SUBMISSION: (
            administration,
            governance,
            center,
            logic,
            parameters.treasury,
            (
                parameters.max_pending,
                parameters.max_pending_per_account,
                parameters.open_timeout,
                parameters.min_attempt_blocks,
                parameters.min_dispute_blocks,
                parameters.max_dispute_blocks,
                parameters.resolve_blocks,
                parameters.dispute_bond,
                parameters.coin_min_fee,
            ),
        ),
    }
