"""Cancels an evaluation once its task is settled or expired, so that it does not delay the next one."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import BlockNumber, TaskId
from zarathustra.operator.chain_state.view import ChainView

# Waits until the task may have changed since the given head, and returns the new head.
WaitForChange = Callable[[BlockNumber], Awaitable[BlockNumber]]


async def run_while_open[T](
    work: Coroutine[Any, Any, T], task_id: TaskId, *, view: ChainView, head: BlockNumber, wait: WaitForChange
) -> T:
    """Await `work`, but cancel it and raise Invalid(TASK_CLOSED) if the task becomes final after block `head`."""
    working = asyncio.create_task(work)
    closing = asyncio.create_task(_wait_until_final(task_id, view, head, wait))
    try:
        await asyncio.wait({working, closing}, return_when=asyncio.FIRST_COMPLETED)
        if not working.done():
            raise Invalid(Reason.TASK_CLOSED, "task became final during its evaluation", status=closing.result().name)
        return working.result()
    finally:
        working.cancel()
        closing.cancel()
        await asyncio.gather(working, closing, return_exceptions=True)


async def _wait_until_final(task_id: TaskId, view: ChainView, head: BlockNumber, wait: WaitForChange) -> TaskStatus:
    while True:
        head = await wait(head)
        with suppress(Retry):  # an outage of our node is no reason to drop the work
            if (status := (await view.fetch_task(task_id)).status) is not TaskStatus.OPEN:
                return status
