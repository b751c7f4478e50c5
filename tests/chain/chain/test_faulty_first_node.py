"""Tests that one faulty RPC node does not stop a service from starting on a healthy second one."""

from collections.abc import Callable
from typing import Any

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.market import TestMarket
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.nodes.endpoints import Endpoint
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

Fault = tuple[str, Callable[[Any], Any]]

EMPTY_CODE: Fault = "eth_getCode", lambda _: "0x"
FAULTS: dict[str, Fault] = {
    "empty code": EMPTY_CODE,
    "other code": ("eth_getCode", lambda code: code + "00"),
    "empty results": ("eth_call", lambda _: "0x"),
    "zero results": ("eth_call", lambda result: "0x" + "0" * (len(result) - 2)),
    "still syncing": ("eth_getBlockByNumber", lambda block: block | {"number": "0x0"}),
    "incomplete headers": ("eth_getBlockByNumber", lambda block: block | {"mixHash": None}),
}


class Nodes(HttpRpc):
    """Two URLs of one anvil. The first falsifies the results of one method."""

    def __init__(self, anvil: Anvil, fault: Fault, *, is_second_down: bool = False) -> None:
        super().__init__([f"{anvil.url}/?faulty", anvil.url])
        self._method, self._falsify = fault
        self._is_second_down = is_second_down

    async def _post(self, endpoint: Endpoint, body: Any) -> Any:
        if isinstance(body, list):
            return [await self._post(endpoint, call) for call in body]
        is_faulty = endpoint.url.endswith("faulty")
        if self._is_second_down and not is_faulty:
            raise Retry(Reason.RPC_UNREACHABLE, "down")
        response = await super()._post(endpoint, body)
        if is_faulty and body["method"] == self._method:
            response["result"] = self._falsify(response["result"])
        return response


@pytest.mark.parametrize("name", FAULTS)
async def test_checks_at_the_start_ask_the_second_node(market: TestMarket, anvil: Anvil, name: str) -> None:
    async with Nodes(anvil, FAULTS[name]) as rpc:
        await validate_deployment(rpc, market.record)
        await validate_chain(rpc)


async def test_chain_is_not_unfit_because_one_node_returns_zeros(market: TestMarket, anvil: Anvil) -> None:
    async with Nodes(anvil, FAULTS["zero results"]) as rpc:
        assert await validate_chain(rpc) > 0


async def test_deployment_is_wrong_only_if_every_node_says_so(market: TestMarket, anvil: Anvil) -> None:
    async with Nodes(anvil, EMPTY_CODE, is_second_down=True) as rpc:
        with pytest.raises(Retry, match=r"^rpc_unreachable:"):
            await validate_deployment(rpc, market.record)

    await market.rpc.call("anvil_setCode", "0x" + market.deployment.governance.hex(), "0x")
    async with Nodes(anvil, EMPTY_CODE) as rpc:
        with pytest.raises(Invalid, match=r"^wrong_deployment: address has no code"):
            await validate_deployment(rpc, market.record)
