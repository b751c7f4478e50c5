"""Pytest fixtures that start a fresh anvil chain for each test.

    pytest_plugins = ["tests.kit.chain.anvil_fixture"]

`anvil` mines a block for every transaction, `rpc` is a client for it, and `market` deploys the contracts on it.
"""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.anvil import REORGANISABLE_BLOCKS
from tests.kit.chain.market import TestMarket, deploy_market, deploy_release, open_market
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.chain.nodes.rpc import HttpRpc


@pytest_asyncio.fixture
async def anvil(tmp_path: Path) -> AsyncIterator[Anvil]:
    async with Anvil(slots_in_an_epoch=REORGANISABLE_BLOCKS // 2, log_file=tmp_path / "anvil.log") as chain:
        yield chain


@pytest_asyncio.fixture
async def rpc(anvil: Anvil) -> AsyncIterator[HttpRpc]:
    async with HttpRpc([anvil.url]) as client:
        yield client


@pytest_asyncio.fixture
async def market(rpc: HttpRpc, request: pytest.FixtureRequest) -> TestMarket:
    """Deploy the contracts and seal an operator set. An indirect parameter can name an earlier `Release`."""
    release = getattr(request, "param", NEWEST)
    deployed = await deploy_market(rpc) if release is NEWEST else open_market(rpc, await deploy_release(rpc, release))
    await deployed.register_operators()
    return deployed
