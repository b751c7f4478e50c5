"""Helpers that wait for a condition or a result, with one shared timeout."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

DEADLINE_S: Final = 180.0  # Only a hang should reach this timeout. With six processes per core, 4 s of work takes 45 s.
IDLE_TURNS: Final = 100  # event loop iterations; more than the longest chain of callbacks needs
POLL_S: Final = 0.002
POLL_SHARE: Final = 0.03  # poll interval as a share of the time waited, so as not to slow down a polled server


async def until(condition: Callable[[], bool | Awaitable[bool]]) -> None:
    """Wait until `condition`, which may be a coroutine function, is true. Fails after DEADLINE_S.

    The first checks are one event loop iteration apart, so that a test sees every step of code that does no I/O. Later
    checks back off to leave the CPU to other processes.
    """
    get_time = asyncio.get_running_loop().time
    started = get_time()
    async with asyncio.timeout(DEADLINE_S):
        for _ in range(IDLE_TURNS):
            if await _holds(condition):
                return
            await asyncio.sleep(0)
        while not await _holds(condition):
            await asyncio.sleep(max(POLL_S, POLL_SHARE * (get_time() - started)))


async def within[T](work: Awaitable[T]) -> T:
    """Return the result of `work`. Fails after DEADLINE_S."""
    return await asyncio.wait_for(work, DEADLINE_S)


async def let_others_run() -> None:
    """Yield to the event loop until all tasks that need no I/O or timer have run."""
    for _ in range(IDLE_TURNS):
        await asyncio.sleep(0)


async def _holds(condition: Callable[[], bool | Awaitable[bool]]) -> bool:
    answer = condition()
    return await answer if isinstance(answer, Awaitable) else answer
