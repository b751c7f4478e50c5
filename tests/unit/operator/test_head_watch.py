"""Tests that a service reports ready only while its RPC nodes respond and the chain head advances."""

import asyncio

import pytest

from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.metrics import count
from tests.kit.waiting import until, within
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.wiring import HeadWatch, OperatorChain, follow_chain
from zarathustra.runtime.lifecycle import Runtime

MAX_SECONDS = 60


class Node:
    """Fake node whose head and reachability the test controls."""

    def __init__(self) -> None:
        self.head = BlockNumber(1)
        self.is_there = True
        self.now_ms = 0

    async def fetch_block_number(self) -> BlockNumber:
        if not self.is_there:
            raise Retry(Reason.RPC_UNREACHABLE, "ask")
        return self.head


def build() -> tuple[Node, Runtime, HeadWatch]:
    node = Node()
    runtime = Runtime("test", now_ms=lambda: node.now_ms)
    return node, runtime, HeadWatch(node.fetch_block_number, runtime, max_seconds=MAX_SECONDS)


async def test_health_tracks_node_outage_and_recovery() -> None:
    node, runtime, watch = build()
    await watch.fetch()
    assert runtime.health.is_ready

    node.is_there = False
    with pytest.raises(Retry):
        await watch.fetch()
    assert runtime.health.get_unmet_conditions() == {"chain": "rpc_unreachable"}

    node.is_there = True
    await watch.fetch()
    assert runtime.health.is_ready


async def test_stalled_head_makes_the_service_unready_until_it_advances() -> None:
    node, runtime, watch = build()
    await watch.fetch()
    node.now_ms = 1000 * MAX_SECONDS
    await watch.fetch()
    assert runtime.health.is_ready
    assert count(runtime.metrics, "last_turn_timestamp_seconds", loop="clock") == MAX_SECONDS

    node.now_ms += 1
    await watch.fetch()
    assert runtime.health.get_unmet_conditions() == {"chain": "stale_head"}

    node.head = BlockNumber(2)
    await watch.fetch()
    assert runtime.health.is_ready


async def test_nodes_stalled_at_different_heights_make_the_service_unready() -> None:
    node, runtime, watch = build()
    for turn in range(MAX_SECONDS + 2):
        node.head, node.now_ms = BlockNumber(7 + turn % 2), 1000 * turn
        await watch.fetch()
    assert runtime.health.is_ready
    node.now_ms += 1000
    await watch.fetch()
    assert runtime.health.get_unmet_conditions() == {"chain": "stale_head"}


async def test_stall_is_detected_on_time_even_if_the_clock_is_set_back() -> None:
    node, runtime, watch = build()
    for now_ms in (0, -3_600_000, -3_600_000 + 1000 * MAX_SECONDS + 1):
        node.now_ms = now_ms
        await watch.fetch()
    assert runtime.health.get_unmet_conditions() == {"chain": "stale_head"}


async def test_service_is_not_ready_until_a_node_responds() -> None:
    node, runtime, watch = build()
    answers = asyncio.Event()

    async def fetch() -> BlockNumber:
        await answers.wait()
        return await watch.fetch()

    rpc = FakeRpc({})
    clock = BlockClock(fetch, poll_seconds=0.001)
    chain = OperatorChain(rpc, ChainTaskReader(rpc, DEPLOYMENT), clock, DEPLOYMENT, DOMAIN)
    following = asyncio.create_task(follow_chain(chain, runtime))
    await until(lambda: runtime.health.get_unmet_conditions() == {"chain": "rpc_unreachable"})
    answers.set()
    await until(lambda: runtime.health.is_ready and clock.head == node.head)
    runtime.stop.set()
    await within(following)
