"""Runs an async function over many items with bounded concurrency."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable


async def run_concurrently[T](do: Callable[[T], Awaitable[object]], things: Iterable[T], *, at_once: int) -> None:
    """Await `do` for each item, at most `at_once` at a time. Raises the first error."""
    slots = asyncio.Semaphore(at_once)

    async def do_one(thing: T) -> None:
        async with slots:
            await do(thing)

    await asyncio.gather(*(do_one(thing) for thing in things))
