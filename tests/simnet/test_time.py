"""Tests of the simulated-time event loop that the simnet relies on."""

import asyncio
import time

import pytest

from tests.kit.simulated_time import now_ms, simulate

HOUR_S = 3_600.0


def test_hour_long_sleep_returns_immediately_and_advances_the_clock() -> None:
    async def play() -> float:
        before_ms = now_ms()
        await asyncio.sleep(HOUR_S)
        return (now_ms() - before_ms) / 1_000

    started = time.monotonic()
    assert simulate(play()) == pytest.approx(HOUR_S)
    assert time.monotonic() - started < HOUR_S / 100


def test_timers_fire_in_order() -> None:
    fired: list[int] = []

    async def fire(delay_s: int) -> None:
        await asyncio.sleep(delay_s)
        fired.append(delay_s)

    async def play() -> None:
        await asyncio.gather(*(fire(delay_s) for delay_s in (30, 10, 20)))

    simulate(play())
    assert fired == [10, 20, 30]


def test_deadlock_raises_instead_of_hanging() -> None:
    async def play() -> None:
        await asyncio.get_running_loop().create_future()

    with pytest.raises(RuntimeError, match="nothing will ever happen"):
        simulate(play())


def test_thread_work_runs_inline() -> None:
    async def play() -> list[str]:
        order: list[str] = []
        await asyncio.gather(asyncio.to_thread(order.append, "first"), asyncio.to_thread(order.append, "second"))
        return order

    assert simulate(play()) == ["first", "second"]
