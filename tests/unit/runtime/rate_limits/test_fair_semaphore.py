"""Tests that `FairSemaphore` serves projects round-robin and leaks no capacity when a waiter is cancelled."""

import asyncio

from tests.kit.waiting import let_others_run
from zarathustra.runtime.rate_limits.fair_semaphore import FairSemaphore


class Holder:
    """Background task that acquires capacity from the semaphore and holds it until told to leave."""

    def __init__(self, room: FairSemaphore, size: int, project: int) -> None:
        self.is_in = False
        self._leaving = asyncio.Event()
        self.task = asyncio.create_task(self._hold(room, size, project))

    async def _hold(self, room: FairSemaphore, size: int, project: int) -> None:
        async with room.take(size, project):
            self.is_in = True
            await self._leaving.wait()
        self.is_in = False

    async def leave(self) -> None:
        self._leaving.set()
        await self.task


async def hold(room: FairSemaphore, *sizes: int, project: int = 1) -> list[Holder]:
    holders = [Holder(room, size, project) for size in sizes]
    await let_others_run()
    return holders


async def test_full_semaphore_blocks_until_bytes_are_freed() -> None:
    first, second, third = await hold(FairSemaphore(10), 6, 4, 5)
    assert (first.is_in, second.is_in, third.is_in) == (True, True, False)
    await second.leave()
    await let_others_run()
    assert not third.is_in
    await first.leave()
    await let_others_run()
    assert third.is_in
    await third.leave()


async def test_small_request_does_not_overtake_a_large_one() -> None:
    first, large, small = await hold(FairSemaphore(10), 6, 8, 1)
    assert (large.is_in, small.is_in) == (False, False)
    await first.leave()
    await let_others_run()
    assert (large.is_in, small.is_in) == (True, True)
    await large.leave()
    await small.leave()


async def test_project_holding_less_is_served_next() -> None:
    room = FairSemaphore(10)
    first, second = await hold(room, 10, 10)
    (other,) = await hold(room, 10, project=2)
    await first.leave()
    await let_others_run()
    assert (second.is_in, other.is_in) == (False, True)
    await other.leave()
    await second.leave()


async def test_project_served_long_ago_goes_before_a_later_new_project() -> None:
    """Otherwise an attacker could starve an existing project by creating one new project after another."""
    room = FairSemaphore(1)
    (earlier,) = await hold(room, 1, project=1)
    await earlier.leave()
    (holder,) = await hold(room, 1, project=2)
    (waiting,) = await hold(room, 1, project=1)
    (new,) = await hold(room, 1, project=3)
    await holder.leave()
    await let_others_run()
    assert (waiting.is_in, new.is_in) == (True, False)
    await waiting.leave()
    await new.leave()


async def test_request_larger_than_the_capacity_runs_alone() -> None:
    room = FairSemaphore(10)
    huge, small = await hold(room, 1_000, 1)
    assert (huge.is_in, small.is_in, room.held) == (True, False, 10)
    await huge.leave()
    await let_others_run()
    assert (small.is_in, room.held) == (True, 1)
    await small.leave()
    assert room.held == 0


async def test_cancelled_waiter_lets_the_next_one_proceed() -> None:
    room = FairSemaphore(10)
    first, waiter, next_one = await hold(room, 6, 8, 4)
    waiter.task.cancel()
    await let_others_run()
    assert (waiter.task.cancelled(), next_one.is_in) == (True, True)
    await first.leave()
    await next_one.leave()
    assert room.held == 0


async def test_waiter_cancelled_just_as_it_acquires_frees_its_bytes() -> None:
    room = FairSemaphore(10)
    async with room.take(10, 1):
        (waiter,) = await hold(room, 10)
    waiter.task.cancel()  # before the waiter learns that it has acquired the bytes
    await asyncio.wait({waiter.task})
    assert (waiter.task.cancelled(), room.held) == (True, 0)
