"""Tests that the preview of the next operator set matches the sealed set, on each release's contracts."""

import pytest

from tests.kit.chain.market import OPERATOR_KEYS, STAKE, TestMarket, deploy_first_release, deploy_market, open_market
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.sealing import SealReader
from zarathustra.core.types import SetVersion, Wei

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

BACKED = OPERATOR_KEYS[1].operator_id


async def seal(market: TestMarket) -> None:
    """Seal the operator set, and assert that it matches the preview."""
    foretold = await SealReader(market.rpc, market.deployment).fetch_next_operators()
    version = await market.governance.seal_operator_set()
    assert (await market.tasks.fetch_operator_set(version)).operators == foretold


@pytest.mark.parametrize("release", ["first", "newest"])
async def test_next_operator_set_reflects_changes_and_exits_as_the_seal_stores_them(rpc: HttpRpc, release: str) -> None:
    if release == "first":
        market = open_market(rpc, await deploy_first_release(rpc))
    else:
        market = await deploy_market(rpc)
    reader = SealReader(rpc, market.deployment)
    assert await reader.fetch_next_operators() is None  # no operators yet
    await market.register_operators()
    await market.governance.increase_stake(BACKED, Wei(7), value=Wei(7))
    await market.rotate_signing_key(0)
    await market.governance.deregister_operator(OPERATOR_KEYS[2].operator_id)
    await seal(market)
    sealed = await market.tasks.fetch_operator_set(SetVersion(2))
    assert [(one.slot, one.stake) for one in sealed.operators] == [(0, STAKE), (1, STAKE + 7), (3, STAKE)]
