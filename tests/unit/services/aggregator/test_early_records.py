"""Tests for when the aggregator holds a record that may be ahead of its RPC node, and the per-sender limit."""

from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from services.aggregator.early_records import FAR_BEHIND_MS, PATIENCE_MS, EarlyRecordPolicy
from tests.kit.aggregation.signed import OPERATORS, open_chain
from tests.kit.bus.records import deliver
from tests.kit.chain.fake import ChainDriver, running_clock
from tests.kit.clock import FakeClock
from zarathustra.bus.records import Delivery, Record
from zarathustra.core.errors import Invalid
from zarathustra.core.types import OperatorId, Topic
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.rate_limits.per_block import MAX_IN_BLOCK

CLOCK = FakeClock()  # no test advances it
FIRST, SECOND, _ = (operator.operator_id for operator in OPERATORS.operators)


def sent(age_ms: int) -> Delivery:
    return deliver(Record(Topic.ATTESTATIONS, b"task", b"vote"), time_ms=CLOCK.now_ms() - age_ms)


YOUNG, OLD = sent(0), sent(PATIENCE_MS)


@pytest.fixture
async def driver() -> AsyncIterator[ChainDriver]:
    async with running_clock(open_chain()) as driver:
        yield driver


@pytest.fixture
def patience(driver: ChainDriver) -> EarlyRecordPolicy:
    return EarlyRecordPolicy(
        ChainView(driver.chain, driver.clock, driver.build_seeds(confirmations=1)), driver.clock, CLOCK.now_ms
    )


async def test_expired_record_does_not_stop_the_senders_next_one_from_waiting(patience: EarlyRecordPolicy) -> None:
    """An honest operator may have voted on a task that a reorg removed."""
    assert not await patience.is_ahead(OLD, FIRST)
    assert await patience.is_ahead(YOUNG, FIRST)


async def test_early_record_rate_limit_resets_in_each_block(driver: ChainDriver, patience: EarlyRecordPolicy) -> None:
    for _ in range(2):
        for number in range(MAX_IN_BLOCK):
            patience.check(FIRST, number)
            await patience.is_ahead(replace(YOUNG, record=replace(YOUNG.record, key=number)), FIRST)
        for refused in (patience.is_ahead(YOUNG, FIRST), _check(patience, FIRST)):
            with pytest.raises(Invalid, match="too_many_records"):
                await refused
        patience.check(SECOND, YOUNG.record.key)
        await driver.mine()


async def test_every_record_waits_while_our_node_is_far_behind(
    driver: ChainDriver, patience: EarlyRecordPolicy
) -> None:
    driver.chain.head_time_s = (CLOCK.now_ms() - FAR_BEHIND_MS) // 1_000 - 1
    await driver.mine()
    for _ in range(MAX_IN_BLOCK + 1):
        assert await patience.is_ahead(YOUNG, FIRST)


@pytest.mark.parametrize(("behind_s", "expected"), [(0, False), (1, True)])
async def test_node_is_far_behind_only_if_its_head_lags_by_over_a_minute(
    driver: ChainDriver, patience: EarlyRecordPolicy, behind_s: int, expected: bool
) -> None:
    driver.chain.head_time_s = (CLOCK.now_ms() - FAR_BEHIND_MS) // 1_000 - behind_s
    assert await patience.is_far_behind(sent(CLOCK.now_ms() % 1_000)) is expected


async def _check(patience: EarlyRecordPolicy, sender: OperatorId) -> None:
    patience.check(sender, YOUNG.record.key)
