"""Tasks that open in one block share their log queries, and a reorg leaves nothing of those behind."""

from collections import Counter
from collections.abc import Sequence

from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import TestMarket, make_params
from zarathustra.chain import abi
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.nodes.rpc import Call
from zarathustra.chain.reader import ChainTaskReader

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TASKS = 3


async def open_tasks_in_one_block(market: TestMarket, architecture_cid: str) -> None:
    contract, params = (
        market.deployment.get_contract(abi.MODEL_SUBMISSION),
        make_params(architecture_cid=architecture_cid),
    )
    request = {
        "to": format_data(contract.address),
        "data": format_data(abi.encode_call(contract.abi, "createProject", params)),
        "value": hex(params.pool + params.budget),
        "gas": hex(1_000_000),
    }
    await market.rpc.call("evm_setAutomine", False)
    for owner in (await market.rpc.call("eth_accounts"))[-TASKS:]:
        await market.rpc.call("eth_sendTransaction", request | {"from": owner})
    await market.rpc.call("evm_mine")
    await market.rpc.call("evm_setAutomine", True)


async def test_further_tasks_of_a_block_need_no_log_query_unless_it_is_replaced(market: TestMarket) -> None:
    methods = Counter[str]()

    async def note(calls: Sequence[Call]) -> None:
        methods.update(call.method for call in calls)

    reader = ChainTaskReader(HookedRpc(market.rpc, before=note), market.deployment)
    snapshot = await market.rpc.call("evm_snapshot")
    await open_tasks_in_one_block(market, "bafkorphaned")
    first, second, third = versions = await reader.fetch_open_versions()
    assert methods["eth_call"] == 0
    assert (await reader.fetch_task(first)).set_version == versions[first]
    methods.clear()
    await reader.fetch_task(second)
    assert methods == {"eth_call": 2}

    await market.rpc.call("evm_revert", snapshot)
    await open_tasks_in_one_block(market, "bafkcanonical")
    assert (await reader.fetch_task(third)).input.architecture_cid == "bafkcanonical"
