"""Limits the new storage slots that each contract call may fill, because they dominate its gas cost."""

from devnet.parts.anvil import Anvil
from tests.kit.chain.gas_market import Cost, open_market, settle_project

OPERATORS = 3
MOST_NEW_SLOTS = {
    "registerOperator": 6,
    "createProject, with its first task": 8,
    "commit": 2,
    "reveal, which opens the task": 3,
    "settlement": 3,
}


async def test_each_call_stays_within_its_limit_of_new_storage_slots() -> None:
    costs: dict[str, Cost] = {}
    async with Anvil() as chain, open_market(chain) as market:
        costs["registerOperator"] = await market.register(OPERATORS)
        await market.seal()
        for _ in range(2):  # the first project also initializes shared slots
            settled = await settle_project(market, OPERATORS, costs)
    costs["settlement"] = max(settled.baseline, settled.first, settled.later, key=lambda cost: cost.new_slots)

    over = {name: costs[name].new_slots for name, most in MOST_NEW_SLOTS.items() if costs[name].new_slots > most}
    assert over == {}
    assert costs["settlement"].new_slots > 0
