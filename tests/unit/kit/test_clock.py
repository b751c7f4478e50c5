"""Tests that a sleep on the fake clock ends on time, no matter when its coroutine first runs."""

import asyncio

import pytest

from tests.kit.clock import FakeClock
from tests.kit.waiting import let_others_run, within


async def test_advancing_the_clock_moves_now_ms_by_the_same_amount() -> None:
    clock = FakeClock(5)
    assert clock.now_ms() == 5
    clock.advance(7)
    assert clock.now_ms() == 12


@pytest.mark.parametrize("has_run", [False, True])
async def test_sleep_ends_whether_the_clock_advances_before_or_after_the_task_starts(has_run: bool) -> None:
    """As in the consumer loop, the sleep is created and the clock advances in the same event loop iteration."""
    clock = FakeClock()
    sleeping = asyncio.create_task(clock.sleep(1.0))
    if has_run:
        await let_others_run()
    clock.advance(1_000)
    await within(sleeping)


async def test_sleep_continues_until_its_full_duration_has_passed() -> None:
    clock = FakeClock()
    sleeping = asyncio.create_task(clock.sleep(1.0))
    clock.advance(999)
    await let_others_run()
    assert not sleeping.done()
    clock.advance(1)
    await within(sleeping)


async def test_sleep_started_after_an_advance_counts_from_the_new_time() -> None:
    clock = FakeClock()
    clock.advance(1_000)
    sleeping = asyncio.create_task(clock.sleep(1.0))
    await let_others_run()
    assert not sleeping.done()
    clock.advance(1_000)
    await within(sleeping)


async def test_zero_sleep_ends_without_an_advance() -> None:
    await within(FakeClock().sleep(0))


async def test_sleepers_wake_in_deadline_order() -> None:
    clock, woken = FakeClock(), list[float]()

    async def sleep(seconds: float) -> None:
        await clock.sleep(seconds)
        woken.append(seconds)

    sleeping = [asyncio.create_task(sleep(seconds)) for seconds in (3.0, 1.0, 2.0)]
    await let_others_run()
    clock.advance(3_000)
    await within(asyncio.gather(*sleeping))
    assert woken == [1.0, 2.0, 3.0]


async def test_cancelled_sleeper_does_not_keep_others_from_waking() -> None:
    clock = FakeClock()
    cancelled, other = (asyncio.create_task(clock.sleep(1.0)) for _ in range(2))
    cancelled.cancel()
    clock.advance(1_000)
    await within(other)
    assert cancelled.cancelled()
