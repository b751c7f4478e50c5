"""Tests of a keeper's costs when a project's gate or token passes simulation, but burns all gas on chain."""

import pytest

from tests.kit.chain.anvil import mine
from tests.kit.chain.gas import OSAKA
from tests.kit.chain.market import BOND, TestMarket, Verdict, deploy_release, make_params, open_market
from zarathustra.chain.deployments.releases import SECOND
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.operator_sender import HoldoutCall
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import KEEPER_CALL
from zarathustra.core.project import market_of
from zarathustra.core.types import Address, ProjectId

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MAX_KEEPER_GAS = OSAKA.compute_gas(KEEPER_CALL)
HOSTILE = Address(b"\x6a" * 20)
BURNING = "0xfe"
# Returns 1 if the gas price is 0, as in a simulation, or else burns all gas.
TWO_FACED = "0x3a600c5760015f5260205ff35bfe"


async def commit_behind_gate(market: TestMarket, code: str) -> ProjectId:
    await market.rpc.call("anvil_setCode", format_data(HOSTILE), "0x00")
    params = make_params()
    project_id = await market.owner_market.create_project(params)
    await market.owner_market.set_gate(project_id, HOSTILE, params.open_until)
    await market.certify(Verdict())
    await market.contributor_market.commit(project_id, b"\x01" * 32, value=BOND)
    await market.rpc.call("anvil_setCode", format_data(HOSTILE), code)
    await mine(market.rpc, 20)
    return project_id


async def fetch_last_gas(market: TestMarket) -> int:
    return int((await market.rpc.call("eth_getBlockByNumber", "latest", False))["gasUsed"], 16)


async def test_advance_reports_no_effect_if_the_gate_works_only_in_simulation(market: TestMarket) -> None:
    project_id, sender = await commit_behind_gate(market, TWO_FACED), market.task_sender()
    assert await sender.advance(project_id, 8) is not None  # the entry begins to wait for data
    with pytest.raises(Invalid, match="no_effect"):
        await sender.advance(project_id, 8)


@pytest.mark.parametrize(("code", "reason"), [(TWO_FACED, "no_effect"), (BURNING, "gas_cap")])
async def test_advance_costs_at_most_the_gas_cap_if_the_gate_call_is_unbounded(
    rpc: HttpRpc, code: str, reason: str
) -> None:
    market = open_market(rpc, await deploy_release(rpc, SECOND))
    await market.register_operators()
    project_id = await commit_behind_gate(market, code)
    with pytest.raises(Invalid, match=reason):
        await market.task_sender().advance(project_id, 8)
    assert await fetch_last_gas(market) <= (MAX_KEEPER_GAS if reason == "no_effect" else 0)


async def test_sweep_reports_no_effect_if_the_token_works_only_in_simulation(market: TestMarket) -> None:
    await market.rpc.call("anvil_setCode", format_data(HOSTILE), TWO_FACED)
    with pytest.raises(Invalid, match="no_effect"):
        await market.task_sender().holdout.send(HoldoutCall(market_of(ProjectId(1)), "sweep", (HOSTILE,)))
    assert 0 < await fetch_last_gas(market) <= MAX_KEEPER_GAS
