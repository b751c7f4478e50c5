"""Tests that a failure of the stake source, such as EigenLayer, is told from a node that does not run the call."""

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake_pool import DIALECTS, FakePool
from zarathustra.chain.abi import GOVERNANCE
from zarathustra.chain.calls import ViewCall
from zarathustra.chain.nodes.answers import Refused, build_error
from zarathustra.chain.restaking.backings import VIEW_GAS, find_error


async def simulate(message: str) -> str | None:
    node = FakePool(DIALECTS["geth"])
    node.errors["eth_call"] = [build_error({"code": -32000, "message": message})]
    return await find_error(node, ViewCall(DEPLOYMENT.get_contract(GOVERNANCE), "stakeSource"), gas=VIEW_GAS)


@pytest.mark.parametrize(
    "message", ["out of gas", "EVM error OutOfGas", "invalid opcode: INVALID", "stack limit reached 1024 (1023)"]
)
async def test_halted_call_is_a_failure_of_the_source(message: str) -> None:
    assert await simulate(message) == message


@pytest.mark.parametrize("message", ["header not found", "missing trie node", "internal error", "invalid API key"])
async def test_refused_call_is_retried_and_not_blamed_on_the_source(message: str) -> None:
    with pytest.raises(Refused, match=message):
        await simulate(message)
