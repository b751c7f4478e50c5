"""The same work for many things, some of them at a time."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import TypeVar

T = TypeVar("T")


async def run_concurrently(do: Callable[[T], Awaitable[object]], things: Iterable[T], *, at_once: int) -> None:
    """Do it for each thing, for up to `at_once` of them at the same time. Raises the first error."""
    places = asyncio.Semaphore(at_once)

    async def do_one(thing: T) -> None:
        async with places:
            await do(thing)

    await asyncio.gather(*(do_one(thing) for thing in things))
