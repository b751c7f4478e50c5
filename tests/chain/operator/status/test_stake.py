"""Tests of the metrics for an operator's stake and earnings, read from a real chain."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.kit.chain.market import FEE, OPERATOR_KEYS, STAKE, TestMarket, Verdict, make_params
from tests.kit.metrics import count
from tests.kit.waiting import until, within
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.gas_budget import fetch_gas_prices
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.status.gas import watch_gas
from zarathustra.operator.status.stake import watch_stake
from zarathustra.operator.wiring import HeadAge, OperatorChain
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

OPERATOR = OPERATOR_KEYS[0].operator_id


@asynccontextmanager
async def watch(market: TestMarket) -> AsyncIterator[Metrics]:
    """Yield the first operator's metrics, while `watch_stake` updates them."""
    clock = BlockClock(market.tasks.fetch_block_number, poll_seconds=1)
    chain = OperatorChain(market.rpc, market.tasks, clock, market.deployment, market.domain)
    runtime = Runtime("validator")
    watching = asyncio.create_task(watch_stake(chain, OPERATOR, runtime, pause_s=0.01))
    try:
        yield runtime.metrics
    finally:
        runtime.stop.set()
        await within(watching)


def get_stake(metrics: Metrics) -> float:
    return count(metrics, "eigen_registered_stakes", avs_name="zarathustra", quorum_number="0", quorum_name="stake")


async def double_stake(market: TestMarket, metrics: Metrics) -> None:
    """Double the operator's stake, and wait until a poll reports that."""
    await market.governance.increase_stake(OPERATOR, Wei(STAKE), value=Wei(STAKE))
    await until(lambda: get_stake(metrics) == 2 * STAKE)


async def test_stake_metric_follows_a_stake_increase(market: TestMarket) -> None:
    async with watch(market) as metrics:
        await until(lambda: get_stake(metrics) == STAKE)
        await until(lambda: metrics.registry.get_sample_value("eigen_slashing_status", {"avs": "zarathustra"}) == 0)
        await double_stake(market, metrics)
        assert count(metrics, "in_operator_set", status="ACTIVE") == 1


async def test_claimed_fees_are_counted_once_and_a_signed_task_keeps_the_full_score(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    await market.center.claim(OPERATOR, 1)
    await market.center.claim(OPERATOR_KEYS[1].operator_id, 1)
    earned = await market.reader.fetch_credit(Address(OPERATOR), ZERO_ADDRESS)
    assert 0 < earned < FEE

    async with watch(market) as metrics:  # only now, because anvil can show a claim's state a block before its log
        await until(lambda: get_stake(metrics) == STAKE)
        await double_stake(market, metrics)  # a second poll
    fees = count(metrics, "eigen_fees_earned_total", avs_name="zarathustra", token=format_address(ZERO_ADDRESS))
    assert (fees, count(metrics, "eigen_performance_score", avs_name="zarathustra")) == (earned, 100)


async def test_gas_metric_counts_the_tasks_whose_maximum_fee_is_covered(market: TestMarket) -> None:
    prices, account, runtime = await fetch_gas_prices(market.rpc), format_address(OPERATOR), Runtime("aggregator")
    await market.rpc.call("anvil_setBalance", account, hex(1_000 * (prices.fees.max_fee + 4 * prices.price) - 1))
    clock = BlockClock(market.tasks.fetch_block_number, poll_seconds=1)
    chain = OperatorChain(market.rpc, market.tasks, clock, market.deployment, market.domain)
    watching = asyncio.create_task(watch_gas(chain, runtime, "signing", OPERATOR, GasUse(1_000), max_fee=1))
    await until(lambda: count(runtime.metrics, "affordable_tasks", role="signing", account=account) == 4)
    assert count(runtime.metrics, "gas_above_cap", role="signing") == 1
    runtime.stop.set()
    await within(watching)


async def test_head_age_is_measured_from_the_block_timestamp(market: TestMarket) -> None:
    mined_at = await market.tasks.fetch_head_time()
    runtime = Runtime("validator", now_ms=lambda: 1_000 * (mined_at + 1_200))
    await HeadAge(market.rpc, runtime).fetch_block_number()
    assert count(runtime.metrics, "head_age_seconds") == 1_200
