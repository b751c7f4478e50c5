"""The simnet's starting state: an anvil chain with the contracts deployed and the operators registered.

Keys, block times and base fees are fixed, so that the same transactions in the same blocks give the same hashes.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.anvil import KEPT_STATES, forget_states, mine_pending
from tests.kit.signing.operators import OperatorKeys, make_keys
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER, OWNER_KEY, TREASURY, build_client, build_sender
from tests.kit.simnet.connections import OperatorStore
from zarathustra.chain.deployments.deploy import DeploymentParameters, deploy
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Address, OperatorId, Wei
from zarathustra.sdk.operators.transactions import (
    consent_to_owner,
    publish_operator_key,
    register_operator,
    seal_operator_set,
)
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_bls_keystore, save_ecdsa_keystore
from zarathustra.store.memory import MemoryStore

STAKE: Final = Wei(10 * ETHER)
GENESIS_S: Final = 1_800_000_000  # arbitrary but fixed, so that the chain is reproducible
CHAIN_BLOCK_S: Final = 12
BASE_FEE: Final = 10**9  # fixed, because anvil's base fee keeps changing across resets
SLOTS_IN_AN_EPOCH: Final = 4  # allows reorgs of up to 8 blocks
REAL_POLL_S: Final = 0.002  # polling interval during setup, in real time
PASSWORD: Final = "development"

EPOCH_BLOCKS: Final = 10  # minimum number of blocks between two seals of the operator set
# A competition's day is scaled down to the length of its task.
ATTEMPT_BLOCKS: Final = 6
ATTEMPTS: Final = 4
DAY_BLOCKS: Final = ATTEMPTS * ATTEMPT_BLOCKS
DAY_S: Final = DAY_BLOCKS * CHAIN_BLOCK_S


@dataclass(frozen=True)
class Operator:
    """One operator's keys, and the keystores that the services load them from."""

    number: int
    directory: Path

    @property
    def keys(self) -> OperatorKeys:
        return make_keys(self.number)

    @property
    def signing(self) -> EcdsaSecretKey:
        return self.keys.ecdsa

    @property
    def voting(self) -> BlsSecretKey:
        return self.keys.bls

    @property
    def keeper(self) -> EcdsaSecretKey:
        return EcdsaSecretKey.from_int(0x52_00 + self.number)

    @property
    def operator_id(self) -> OperatorId:
        return self.keys.operator_id

    def save(self) -> None:
        """Write the keystores."""
        self.directory.mkdir()
        cost = KeystoreCost.DEVELOPMENT
        save_ecdsa_keystore(self.directory / "signing.json", self.signing, PASSWORD, cost=cost)
        save_ecdsa_keystore(self.directory / "keeper.json", self.keeper, PASSWORD, cost=cost)
        save_bls_keystore(self.directory / "voting.json", self.voting, PASSWORD, cost=cost)


@dataclass
class Stage:
    """A chain with all contracts deployed, and the snapshot to which each simnet run resets it."""

    anvil: Anvil
    deployment: Deployment
    operators: tuple[Operator, ...]
    snapshot: str
    snapshot_block: int

    async def keep(self, rpc: Rpc) -> None:
        """Snapshot the chain, so that later runs start from its current state."""
        self.snapshot, self.snapshot_block = await take_snapshot(rpc)

    async def reset(self, rpc: Rpc) -> None:
        """Revert the chain to the snapshot."""
        await forget_states(rpc, after=self.snapshot_block)
        assert await rpc.call("evm_revert", self.snapshot)
        await rpc.call("anvil_dropAllTransactions")
        await self.keep(rpc)  # a snapshot can only be reverted to once


def open_for_tests(factory: pytest.TempPathFactory, *, operator_count: int = 3) -> Iterator[Stage]:
    """Open a stage, for `yield from` in a fixture."""
    with open_in_real_time(factory.mktemp("simnet"), operator_count=operator_count) as stage:
        yield stage


@contextmanager
def open_in_real_time(directory: Path, *, operator_count: int = 3) -> Iterator[Stage]:
    """Open a stage on a real-time event loop, for use by runs in simulated time."""
    with asyncio.Runner() as runner:
        opening = open_stage(directory, operator_count=operator_count)
        yield runner.run(opening.__aenter__())
        runner.run(opening.__aexit__(None, None, None))


@asynccontextmanager
async def open_stage(directory: Path, *, operator_count: int = 3) -> AsyncIterator[Stage]:
    """Start a chain, deploy, register the operators and seal their set. Needs real time."""
    operators = tuple(Operator(number, directory / f"operator-{number}") for number in range(1, operator_count + 1))
    for operator in operators:
        operator.save()
    anvil = Anvil(
        slots_in_an_epoch=SLOTS_IN_AN_EPOCH,
        genesis_time_s=GENESIS_S,
        kept_states=KEPT_STATES,
        log_file=directory / "anvil" / "anvil.log",
    )
    async with anvil, HttpRpc([anvil.url]) as rpc:
        async with mine_pending(rpc, mine_block):  # so that the block count does not depend on the machine's speed
            deployment = await _deploy(rpc, anvil.chain_id, operator_count)
            await register(rpc, deployment, operators)
        yield Stage(anvil, deployment, operators, *await take_snapshot(rpc))


async def take_snapshot(rpc: Rpc) -> tuple[str, int]:
    """Snapshot the chain, and return the snapshot's id and block."""
    return await rpc.call("evm_snapshot"), int(await rpc.call("eth_blockNumber"), 16)


async def mine_block(rpc: Rpc) -> None:
    """Mine a block whose hash depends on its parent and its transactions only."""
    head = await rpc.call("eth_getBlockByNumber", "latest", False)
    settings = [
        Call("evm_setNextBlockTimestamp", (int(head["timestamp"], 16) + CHAIN_BLOCK_S,)),
        Call("anvil_setNextBlockBaseFeePerGas", (hex(BASE_FEE),)),
    ]
    await rpc.call_many([*settings, Call("evm_mine", ())])  # anvil executes a batch in order


async def _deploy(rpc: Rpc, chain_id: int, operator_count: int) -> Deployment:
    await _fund(rpc, compute_address(OWNER_KEY), *map(compute_address, CONTRIBUTOR_KEYS))
    parameters = DeploymentParameters(
        admin=compute_address(OWNER_KEY),
        guardian=compute_address(OWNER_KEY),
        resolver=compute_address(OWNER_KEY),
        treasury=TREASURY,
        is_registration_open=True,
        min_stake=Wei(ETHER),
        epoch_blocks=EPOCH_BLOCKS,
        activation_delay=0,
        min_attempt_blocks=ATTEMPT_BLOCKS,
        min_dispute_blocks=0,
        min_operators=operator_count,
        release_delay_s=CHAIN_BLOCK_S,
        claim_time_s=DAY_S,
        turn_time_s=DAY_S,
        cancel_time_s=CHAIN_BLOCK_S,
        release_time_s=2 * DAY_S,
        competition_attempt_blocks=ATTEMPT_BLOCKS,
        competition_attempts=ATTEMPTS,
    )
    sender = build_sender(rpc, OWNER_KEY, chain_id, poll_s=REAL_POLL_S)
    return (await deploy(sender, rpc, parameters, chain_id=chain_id)).deployment


async def register(
    rpc: Rpc, deployment: Deployment, operators: Sequence[Operator], *, publishes_keys: bool = True
) -> None:
    """Fund and register operators, and seal a set with them."""
    client = build_client(rpc, deployment, OWNER_KEY, OperatorStore(MemoryStore()), poll_s=REAL_POLL_S)
    backend = load_backend(FAST)
    for operator in operators:
        await _fund(rpc, Address(operator.operator_id), compute_address(operator.keeper))
        await register_operator(
            client,
            backend,
            bls_key=operator.voting,
            consent=consent_to_owner(
                deployment,
                operator.signing,
                owner=client.address,
                bls_key_eip2537=backend.g1_to_eip2537(backend.public_key(operator.voting)),
            ),
            rewards_receiver=Address(operator.operator_id),
            stake=STAKE,
        )
        if publishes_keys:
            await publish_operator_key(client, operator.signing)
    await seal_operator_set(client)


async def _fund(rpc: Rpc, *addresses: Address) -> None:
    for address in addresses:
        await rpc.call("anvil_setBalance", "0x" + address.hex(), hex(1_000 * ETHER))
