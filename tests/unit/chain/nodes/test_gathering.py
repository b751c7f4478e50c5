"""Tests that concurrent RPC calls share one batch, and that each caller gets its own results and errors."""

import asyncio
from typing import Any

import pytest

from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.waiting import within
from zarathustra.chain.nodes.answers import Call, CallReverted
from zarathustra.chain.nodes.gathering import BatchingRpc


def answer(number: int) -> int:
    if number < 0:
        raise CallReverted("execution reverted", b"")
    return 2 * number


@pytest.fixture
def node() -> FakeRpc:
    return FakeRpc({"eth_call": answer, "eth_sendRawTransaction": answer})


async def ask(rpc: BatchingRpc, *numbers: int) -> list[Any]:
    return await rpc.call_many([Call("eth_call", (number,)) for number in numbers])


async def test_concurrent_calls_share_one_request_and_get_their_own_results(node: FakeRpc) -> None:
    rpc = BatchingRpc(node)
    results = await within(asyncio.gather(ask(rpc, 1, 2), rpc.call("eth_call", 3, parse=str), ask(rpc), ask(rpc, 4)))
    assert results == [[2, 4], "6", [], [8]]
    assert node.batches == [4]


async def test_sequential_calls_use_one_request_each(node: FakeRpc) -> None:
    rpc = BatchingRpc(node)
    assert [await within(ask(rpc, number)) for number in (1, 2)] == [[2], [4]]
    assert node.batches == [1, 1]


async def test_reverting_call_does_not_affect_the_others(node: FakeRpc) -> None:
    rpc = BatchingRpc(node)
    first, second, third = await within(asyncio.gather(ask(rpc, 1), ask(rpc, -1), ask(rpc, 3), return_exceptions=True))
    assert (first, third) == ([2], [6])
    assert isinstance(second, CallReverted)


async def test_single_reverting_call_is_sent_once(node: FakeRpc) -> None:
    with pytest.raises(CallReverted):
        await within(ask(BatchingRpc(node), -1))
    assert node.batches == [1]


@pytest.mark.parametrize("place", [0, 1])
async def test_cancelled_call_does_not_affect_the_others(node: FakeRpc, place: int) -> None:
    rpc = BatchingRpc(node)
    asking = [asyncio.create_task(ask(rpc, number)) for number in range(3)]
    await asyncio.sleep(0)
    asking.pop(place).cancel()
    assert await within(asyncio.gather(*asking)) == [[2 * number] for number in range(3) if number != place]


async def test_transactions_are_never_batched(node: FakeRpc) -> None:
    """The calls of a failed batch are retried, which would send a transaction twice."""
    rpc = BatchingRpc(node)
    sending = (rpc.call("eth_sendRawTransaction", number) for number in (1, 2))
    assert await within(asyncio.gather(*sending, ask(rpc, -1), return_exceptions=True))
    assert [call.params for call in node.calls if call.method == "eth_sendRawTransaction"] == [(1,), (2,)]


async def test_identical_calls_are_sent_once_and_parsed_for_each_caller(node: FakeRpc) -> None:
    rpc = BatchingRpc(node)
    assert await within(asyncio.gather(ask(rpc, 1, 2), rpc.call("eth_call", 1, parse=str))) == [[2, 4], "2"]
    assert node.batches == [2]
