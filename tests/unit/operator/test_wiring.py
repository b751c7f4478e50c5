"""Tests that when replicas share a key, only the lease holder sends transactions."""

import pytest

from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.fake_pool import DIALECTS, FakePool
from tests.kit.signing.operators import make_keys
from tests.kit.waiting import until, within
from zarathustra.bus.lease import Lease
from zarathustra.bus.memory import MemoryBroker
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Retry
from zarathustra.core.types import TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.wiring import GasSettings, OperatorChain, build_task_sender
from zarathustra.runtime.lifecycle import Runtime

TOPIC = "poster.a1.lease.v1"
TASK = TaskId(b"\x01" * 32)


async def test_task_sender_broadcasts_nothing_without_the_lease_or_above_its_gas_price() -> None:
    """Two senders with one key would take each other's nonces."""
    pool, broker, runtime = FakePool(DIALECTS["geth"]), MemoryBroker(), Runtime("performer")
    broker.create_topic(TOPIC, partitions=1)
    reader = ChainTaskReader(pool, DEPLOYMENT)
    chain = OperatorChain(pool, reader, BlockClock(reader.fetch_block_number, poll_seconds=1), DEPLOYMENT, DOMAIN)
    async with (
        broker.consumer(group="a1", topics=[TOPIC]) as consumer,
        Lease("poster.a1", TOPIC, consumer, lambda: broker.producer(fence="a1")) as lease,
    ):
        max_fee = GasSettings(max_gas_gwei=30.5).max_fee
        sender = build_task_sender(chain, make_keys(0).ecdsa, lease, runtime, poll_seconds=0.001, max_fee=max_fee)
        with pytest.raises(Retry, match=r"^lease_lost:"):
            await within(sender.expire_task(TASK))
        assert pool.offered == []

        async def holds() -> bool:
            return await lease.renew(wait_s=0.001) is not None

        await until(holds)
        assert await within(sender.expire_task(TASK)) is not None
        assert len(pool.offered) == 1
        assert pool.offered[0][1] == 30_500_000_000
