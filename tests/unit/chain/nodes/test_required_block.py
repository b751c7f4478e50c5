"""After a receipt, no read sees the state from before that transaction, even if the provider limits batches."""

from typing import Any

import pytest

from tests.kit.simulated_time import START_S, simulate
from zarathustra.chain.nodes.answers import Call, RateLimited
from zarathustra.chain.nodes.rpc import FOLLOWING_S, HttpRpc
from zarathustra.core.types import BlockNumber
from zarathustra.system.loop_clock import get_time


@pytest.mark.parametrize("stale", [{"error": {"code": 3, "message": "execution reverted"}}, {"result": "0x0"}])
def test_call_that_a_rate_limit_separates_from_the_block_check_is_not_stale(stale: dict[str, Any]) -> None:
    class Provider(HttpRpc):
        async def _post(self, _endpoint: object, body: Any) -> Any:
            if isinstance(body, list):
                raise RateLimited("too many requests", 0.1)
            lags = body["method"] == "eth_estimateGas" and get_time() < START_S + FOLLOWING_S - 1
            return stale if lags else {"result": "0x7"}

    async def estimate() -> str:
        async with Provider(["http://127.0.0.1:1"]) as rpc:
            rpc.require_block(BlockNumber(7))
            return await rpc.call("eth_estimateGas", {}, "latest")

    assert simulate(estimate()) == "0x7"


def test_indexing_node_does_not_slow_down_later_reads() -> None:
    errors = [{"error": {"code": -32000, "message": "transaction indexing is in progress"}}]

    class Node(HttpRpc):
        async def _post(self, _endpoint: object, body: Any) -> Any:
            answer = errors.pop() if errors else {"result": "0x7"}
            return [{"id": one["id"], **answer} for one in body] if isinstance(body, list) else answer

    async def measure_wait() -> float:
        async with Node(["http://127.0.0.1:1"]) as rpc:
            await rpc.call_many([Call("eth_getTransactionReceipt", ("0x",)), Call("eth_blockNumber", ())])
            rpc.require_block(BlockNumber(7))
            await rpc.call("eth_estimateGas", {}, "latest")
            return get_time() - START_S

    assert simulate(measure_wait()) == 0
