"""Joins a Kafka consumer group, retrying for as long as the brokers are unavailable."""

import asyncio
from contextlib import AsyncExitStack

from zarathustra.bus.port import Consumer
from zarathustra.core.errors import Retry
from zarathustra.runtime.lifecycle import START_AGAIN_SECONDS, Runtime
from zarathustra.runtime.stopping import pause


async def join_group(
    consumer: Consumer, stack: AsyncExitStack, *, runtime: Runtime, stop: asyncio.Event, name: str
) -> bool:
    """Open `consumer` on `stack`, and return False if `stop` is set first. `/readyz` shows the wait under `name`."""
    while not stop.is_set():
        try:
            await stack.enter_async_context(consumer)
        except Retry as error:
            if runtime.health.wait_for(name, error.reason.code):
                runtime.log.warning("Group not joined yet", reason=error.reason.code, error=str(error))
            await pause(stop, START_AGAIN_SECONDS)
        else:
            runtime.health.fulfil(name)
            return True
    runtime.health.fulfil(name)  # `stop` may only mark the end of a lease term, and a standby is ready
    return False
