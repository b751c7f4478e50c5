"""Pytest fixtures for a test's anvil chain.

    pytest_plugins = ["tests.kit.chain.anvil_fixture"]

`anvil` mines a block for every transaction, `rpc` is a client for it, and `market` has the contracts on it. A test that
uses `market` gets a shared chain, restored to a snapshot. Any other test gets a new, empty chain.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.anvil import KEPT_STATES, REORGANISABLE_BLOCKS
from tests.kit.chain.market import TestMarket, deploy_record, deploy_release, open_market
from zarathustra.chain.contract_releases import NEWEST, Release
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.rpc import HttpRpc

SHARED_STATES = 2_000  # each takes 150 KB, and a new chain more than a CPU second
# Reverted blocks count towards SHARED_STATES too, so a chain is replaced before a test can lose a state that it needs.
MAX_MINED_BLOCKS = SHARED_STATES - 200


@dataclass
class SharedChain:
    """A chain with the contracts and registered operators, which tests use one after another."""

    anvil: Anvil
    record: DeploymentRecord
    snapshot: str
    base_fee: str
    mined_blocks: int = 0

    @classmethod
    async def start(cls, release: Release, folder: Path) -> SharedChain:
        anvil = build_anvil(folder, kept_states=SHARED_STATES)
        await anvil.start()
        async with HttpRpc([anvil.url]) as rpc:
            record = await (deploy_record(rpc) if release is NEWEST else deploy_release(rpc, release))
            await open_market(rpc, record).register_operators(is_sealed=False)
            base_fee = (await rpc.call("eth_getBlockByNumber", "pending", False))["baseFeePerGas"]
            return cls(anvil, record, await rpc.call("evm_snapshot"), base_fee)

    async def restore(self) -> None:
        """Undo a test's blocks, and reset the mempool, mining, clock and base fee, which a snapshot does not cover."""
        async with HttpRpc([self.anvil.url]) as rpc:
            head = int(await rpc.call("eth_blockNumber"), 16)
            await rpc.call("anvil_dropAllTransactions")
            await rpc.call("evm_setAutomine", True)
            assert await rpc.call("evm_revert", self.snapshot)
            self.snapshot = await rpc.call("evm_snapshot")  # a revert uses up its snapshot
            await rpc.call("evm_setTime", int(time.time()))
            await rpc.call("anvil_setNextBlockBaseFeePerGas", self.base_fee)
        self.mined_blocks += head - self.record.deployed_at


class SharedChains:
    """One shared chain for each release of the contracts, started on demand."""

    def __init__(self, runner: asyncio.Runner, folders: pytest.TempPathFactory) -> None:
        self._runner = runner
        self._folders = folders
        self._chains: dict[Release, SharedChain] = {}

    def open(self, release: Release) -> SharedChain:
        """Return a release's chain in its initial state."""
        if chain := self._chains.pop(release, None):
            self._runner.run(chain.restore())
            if chain.mined_blocks > MAX_MINED_BLOCKS:
                self._runner.run(chain.anvil.stop())
                chain = None
        self._chains[release] = chain or self._runner.run(SharedChain.start(release, self._folders.mktemp("chain")))
        return self._chains[release]

    def close(self) -> None:
        for chain in self._chains.values():
            self._runner.run(chain.anvil.stop())


def build_anvil(folder: Path, *, kept_states: int = KEPT_STATES) -> Anvil:
    return Anvil(slots_in_an_epoch=REORGANISABLE_BLOCKS // 2, kept_states=kept_states, log_file=folder / "anvil.log")


@pytest.fixture(scope="session")
def shared_chains(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedChains]:
    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:  # each test has another event loop
        chains = SharedChains(runner, tmp_path_factory)
        yield chains
        chains.close()


@pytest.fixture
def shared_chain(shared_chains: SharedChains, request: pytest.FixtureRequest) -> SharedChain | None:
    """The chain of a test that uses `market`, whose indirect parameter can name an earlier `Release`."""
    if "market" not in request.fixturenames:
        return None
    parameters = request.node.callspec.params if hasattr(request.node, "callspec") else {}
    return shared_chains.open(parameters.get("market", NEWEST))


@pytest_asyncio.fixture
async def anvil(shared_chain: SharedChain | None, tmp_path: Path) -> AsyncIterator[Anvil]:
    if shared_chain:
        yield shared_chain.anvil
    else:
        async with build_anvil(tmp_path) as chain:
            yield chain


@pytest_asyncio.fixture
async def rpc(anvil: Anvil) -> AsyncIterator[HttpRpc]:
    async with HttpRpc([anvil.url]) as client:
        yield client


@pytest_asyncio.fixture
async def market(shared_chain: SharedChain, rpc: HttpRpc) -> TestMarket:
    """The contracts with a sealed operator set. Each test seals it, so that the newest block has the current time."""
    opened = open_market(rpc, shared_chain.record)
    await opened.governance.seal_operator_set()
    return opened
