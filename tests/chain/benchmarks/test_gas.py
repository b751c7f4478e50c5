"""Limits the new storage slots that each contract call may fill, because they dominate its gas cost."""

from devnet.parts.anvil import Anvil
from tests.kit.chain.gas_market import Cost, open_market, sell_sealed_models, settle_project

OPERATORS = 3
MOST_NEW_SLOTS = {
    "registerOperator": 6,
    "createProject, with its first task": 8,
    "commit": 2,
    "reveal, which opens the task": 3,
    "settlement": 3,
    "offer, which opens the task": 6,
    "advance, which opens an offer's task": 3,
    "advance, which returns an offer": 1,
}


async def test_each_call_stays_within_its_limit_of_new_storage_slots() -> None:
    costs: dict[str, Cost] = {}
    async with Anvil() as chain, open_market(chain) as market:
        costs["registerOperator"] = await market.register(OPERATORS)
        await market.seal()
        for _ in range(2):  # the first project also initializes shared slots
            settled = await settle_project(market, OPERATORS, costs)
        costs |= await sell_sealed_models(market, OPERATORS)
    costs["settlement"] = max(settled.baseline, settled.first, settled.later, key=lambda cost: cost.new_slots)

    over = {name: costs[name].new_slots for name, most in MOST_NEW_SLOTS.items() if costs[name].new_slots > most}
    assert over == {}
    assert costs["settlement"].new_slots > 0
