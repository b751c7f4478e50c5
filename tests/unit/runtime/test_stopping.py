"""Tests for the helpers that stop waits and work on shutdown, and that run work with bounded concurrency."""

import asyncio

import pytest

from tests.kit.simulated_time import simulate
from zarathustra.runtime.concurrency import run_concurrently
from zarathustra.runtime.stopping import finishes_before, pause, watch


@pytest.mark.parametrize(("stops_after_s", "seconds"), [(3.0, 3.0), (99.0, 10.0)])
def test_pause_returns_as_soon_as_stop_is_set(stops_after_s: float, seconds: float) -> None:
    async def play() -> float:
        loop, stop = asyncio.get_running_loop(), asyncio.Event()
        began = loop.time()
        loop.call_later(stops_after_s, stop.set)
        await pause(stop, 10.0)
        return loop.time() - began

    assert simulate(play()) == seconds


def test_finishes_before_cancels_and_awaits_the_work_on_stop() -> None:
    async def play() -> float:
        stop, ended = asyncio.Event(), list[str]()
        began = asyncio.get_running_loop().time()

        async def work(name: str, seconds: float) -> None:
            try:
                await asyncio.sleep(seconds)
            finally:
                await asyncio.sleep(1)  # simulates cleanup
                ended.append(name)

        async with watch(stop) as stopping:
            asyncio.get_running_loop().call_later(10, stop.set)
            assert await finishes_before(stopping, work("short", 1))
            assert not await finishes_before(stopping, work("long", 60))
            assert ended == ["short", "long"]
        return asyncio.get_running_loop().time() - began

    assert simulate(play()) == 11


def test_finishes_before_raises_the_error_of_failed_work() -> None:
    async def fail() -> None:
        raise ZeroDivisionError

    async def play() -> None:
        async with watch(asyncio.Event()) as stopping:
            with pytest.raises(ZeroDivisionError):
                await finishes_before(stopping, fail())
        assert stopping.cancelled()

    simulate(play())


def test_run_concurrently_completes_more_jobs_than_its_concurrency_limit() -> None:
    async def play() -> list[float]:
        ended: list[float] = []

        async def do(seconds: float) -> None:
            await asyncio.sleep(seconds)
            ended.append(seconds)

        await run_concurrently(do, [3.0, 1.0, 1.5, 0.2], at_once=2)
        return ended

    assert simulate(play()) == [1.0, 1.5, 0.2, 3.0]


@pytest.mark.parametrize("iterations", range(5))
async def test_pause_never_swallows_a_cancellation_that_follows_the_stop(iterations: int) -> None:
    stop = asyncio.Event()

    async def poll() -> None:
        for _ in range(10):
            await pause(stop, 60)

    polling = asyncio.create_task(poll())
    stop.set()
    for _ in range(iterations):
        await asyncio.sleep(0)
    polling.cancel()
    await asyncio.wait({polling})
    assert polling.cancelled()
