"""Helpers for sleeps and tasks that end early when a service's stop event is set."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any


async def pause(stop: asyncio.Event, seconds: float) -> None:
    """Return after `seconds`, or as soon as `stop` is set."""
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait({stopping}, timeout=seconds)
    finally:
        stopping.cancel()


@asynccontextmanager
async def watch(stop: asyncio.Event) -> AsyncIterator["asyncio.Task[bool]"]:
    """Yield an asyncio task that ends when `stop` is set, so that other work can be raced against it."""
    stopping = asyncio.create_task(stop.wait())
    try:
        yield stopping
    finally:
        stopping.cancel()
        await asyncio.wait({stopping})


async def finishes_before(stopping: "asyncio.Task[bool]", work: Coroutine[Any, Any, Any]) -> bool:
    """Run `work`, cancelling it if `stopping` ends first, and return whether it finished. Its errors propagate."""
    working = asyncio.create_task(work)
    try:
        await asyncio.wait({working, stopping}, return_when=asyncio.FIRST_COMPLETED)
        if working.done():
            working.result()
            return True
        return False
    finally:
        working.cancel()
        await asyncio.wait({working})


async def cancel_on_stop(work: Callable[[], Coroutine[Any, Any, Any]], stop: asyncio.Event) -> None:
    """Run a job that has nothing to drain, and cancel it when `stop` is set. Its errors propagate."""
    async with watch(stop) as stopping:
        await finishes_before(stopping, work())
