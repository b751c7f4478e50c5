"""Sets up a network before its services start: contracts, registered operators, an operator set and Kafka topics."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from types import MappingProxyType
from typing import Any

from devnet.keys import AdministratorKey, OperatorKeys, derive_key
from devnet.parts.chain import ChainControl
from devnet.token import (
    MIN_FEE,
    USDC_MIN_FEE,
    DevelopmentToken,
    DevelopmentUsdc,
    allow_tokens,
    deploy_token,
    deploy_usdc,
)
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.topics import Profile, group_name
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.gateways import GatewaysContract
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.network.client import log_intent, open_client
from zarathustra.sdk.network.config import Network, NetworkFile
from zarathustra.sdk.operators.transactions import (
    consent_to_owner,
    publish_operator_key,
    register_operator,
    seal_operator_set,
)
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

ETHER = Wei(10**18)
STAKE = Wei(32 * ETHER)
FAUCET = Wei(1_000 * ETHER)
TIMELOCK_SECONDS = 10  # long enough to observe a pending operation
PERIOD_SECONDS = 120  # a competition's claim period and each turn; long enough to type the commands
RELEASE_SECONDS = 3_600  # the minimum time in which an owner can release a test set
# Of a competition's task. Operators keep working across attempts, so together these must cover the largest test set.
ATTEMPT_BLOCKS, ATTEMPTS = 50, 48
HURRY_SECONDS = 0.05  # the block interval during setup
TOKEN_HOLDER = derive_key("token holder")  # has the development token's supply


@asynccontextmanager
async def in_a_hurry(chain: ChainControl, rpc: Rpc) -> AsyncIterator[None]:
    """Mine blocks rapidly within the context.

    Setup sends a dozen sequential transactions, which would take 1 s each.
    """

    async def mine() -> None:
        while True:
            await chain.mine(rpc)
            await asyncio.sleep(HURRY_SECONDS)

    miner = asyncio.create_task(mine())
    try:
        yield
    finally:
        miner.cancel()
        await asyncio.gather(miner, return_exceptions=True)


async def deploy_contracts(
    chain: ChainControl,
    rpc: Rpc,
    administrator: AdministratorKey,
    treasury: Address,
    operator_count: int,
    *,
    period_s: int = PERIOD_SECONDS,
    overrides: Mapping[str, Any] = MappingProxyType({}),
) -> DeploymentRecord:
    """Deploy all contracts, with open registration and a short timelock as their administrator.

    In a competition, `period_s` is the number of seconds in which entrants can claim the prize, the time that each
    claimant gets to reveal a model, and the time in which the owner can cancel. `overrides` replaces parameters.
    """
    deployer = EcdsaSecretKey.generate()
    for address in (compute_address(deployer), administrator.address):
        await chain.fund(rpc, address, FAUCET)
    sender = Sender(rpc, deployer.reveal(), chain_id=chain.chain_id, on_intent=log_intent, poll_s=HURRY_SECONDS)
    parameters = DeploymentParameters(
        admin=TimelockParameters((administrator.address,), (administrator.address,), TIMELOCK_SECONDS),
        guardian=administrator.address,
        resolver=administrator.address,
        treasury=treasury,
        is_registration_open=True,
        min_stake=ETHER,
        epoch_blocks=10,  # a new operator gets into a set within seconds
        activation_delay=0,
        min_dispute_blocks=0,
        min_operators=min(3, operator_count),
        release_delay_s=1,
        claim_time_s=period_s,
        turn_time_s=period_s,
        cancel_time_s=period_s,
        release_time_s=max(7 * period_s, RELEASE_SECONDS),
        competition_attempt_blocks=ATTEMPT_BLOCKS,
        competition_attempts=ATTEMPTS,
    )
    record = await deploy(sender, rpc, replace(parameters, **overrides), chain_id=chain.chain_id)
    await validate_chain(rpc)  # a new chain has too few blocks for this check until now
    return record


async def offer_tokens(
    chain: ChainControl, rpc: Rpc, file: NetworkFile, administrator: AdministratorKey
) -> tuple[DevelopmentToken, DevelopmentUsdc]:
    """Deploy two worthless ERC-20 tokens, and add them to the tokens that projects may pay in."""
    sender = await create_faucet(chain, rpc, TOKEN_HOLDER)
    token, usdc = await deploy_token(rpc, sender), await deploy_usdc(sender)
    min_fees = {token.address: MIN_FEE, usdc.address: USDC_MIN_FEE}
    await allow_tokens(file, administrator.key, min_fees, poll_seconds=HURRY_SECONDS)
    return token, usdc


async def create_faucet(chain: ChainControl, rpc: Rpc, key: EcdsaSecretKey | None = None) -> Sender:
    """Give test ETH to an account, by default a new one, and return its sender."""
    key = key or EcdsaSecretKey.generate()
    await chain.fund(rpc, compute_address(key), FAUCET)
    return Sender(rpc, key.reveal(), chain_id=chain.chain_id, on_intent=log_intent, poll_s=HURRY_SECONDS)


async def register_operators(
    chain: ChainControl, rpc: Rpc, network: Network, operators: Sequence[OperatorKeys]
) -> None:
    """Register each operator with its stake and keys, then snapshot (seal) the operator set on chain."""
    backend = load_backend(FAST)
    accounts = [
        one for keys in operators for one in (keys.owner_address, Address(keys.operator_id), keys.keeper_address)
    ]
    await asyncio.gather(*(chain.fund(rpc, address, FAUCET) for address in accounts))
    for keys in operators:
        async with open_client(network, keys.owner, poll_seconds=HURRY_SECONDS) as owner:
            await register_operator(
                owner,
                backend,
                bls_key=keys.voting,
                consent=consent_to_owner(
                    network.deployment,
                    keys.signing,
                    owner=keys.owner_address,
                    bls_key_eip2537=backend.g1_to_eip2537(backend.public_key(keys.voting)),
                ),
                rewards_receiver=keys.owner_address,
                stake=STAKE,
            )
            await publish_operator_key(owner, keys.signing)
    async with open_client(network, operators[0].owner, poll_seconds=HURRY_SECONDS) as client:
        await seal_operator_set(client)


def assign_to_sites[T](operators: Sequence[T], site_count: int) -> list[Sequence[T]]:
    """Give each site one operator, and the last site all that remain."""
    if not 1 <= site_count <= len(operators):
        raise ValueError(f"a network of {len(operators)} operators has 1 to {len(operators)} sites")
    return [*([one] for one in operators[: site_count - 1]), operators[site_count - 1 :]]


async def publish_gateways(network: Network, urls: Sequence[tuple[OperatorKeys, str]]) -> None:
    """Publish the URL of each registered operator's gateway on chain."""

    async def publish(keys: OperatorKeys, url: str) -> None:
        async with open_client(network, keys.owner, poll_seconds=HURRY_SECONDS) as owner:
            await GatewaysContract(owner.sender, network.deployment).set_url(keys.operator_id, url)

    await asyncio.gather(*(publish(keys, url) for keys, url in urls))


async def create_all_topics(bootstrap_servers: str, deployment: Deployment, operators: Sequence[OperatorKeys]) -> None:
    """Create the topics of `proto/topics.yaml` and those of every consumer group."""
    services = ("performer", "validator", "aggregator", "poster")
    groups = [group_name(service, keys.operator_id) for service in services for keys in operators]
    await create_topics(
        BusAccess(bootstrap_servers),
        profile=Profile.TEST,
        groups=[*groups, "notifier", f"indexer.{deployment.chain_id}"],
    )
