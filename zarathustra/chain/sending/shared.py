"""Batches concurrent items into one transaction. Several certificates can become due in the same block.

item ─┐
item ─┼─ same event loop iteration ─▶ one transaction ─▶ each caller gets the receipt, with its share of gas
item ─┘                                      ╰─ on failure, each item is sent alone and gets its own error
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Generic, TypeVar

from zarathustra.chain.port import Receipt
from zarathustra.core.errors import ZarathustraError

T = TypeVar("T")


@dataclass
class _Batch(Generic[T]):
    """Items that share one transaction. `sending` is its task, which starts once the batch is closed."""

    items: list[T] = field(default_factory=list)
    waiting: int = 0
    sending: asyncio.Task[Receipt] | None = None


class SharedSender(Generic[T]):
    """Merges items that are submitted concurrently into one transaction. Safe for concurrent use."""

    def __init__(self, send: Callable[[Sequence[T]], Awaitable[Receipt]], *, most: int) -> None:
        """Create the batcher. `send` must submit up to `most` items in one atomic transaction."""
        self._send = send
        self._most = most
        self._open: _Batch[T] = _Batch()

    async def send(self, thing: T) -> Receipt:
        """Send an item and return the receipt once it is mined. Raises only errors that this item causes by itself."""
        batch = self._add_to_open_batch(thing)
        try:
            await asyncio.sleep(0)  # let concurrent callers join
            if self._open is batch:
                self._open = _Batch()
            if len(batch.items) > 1:
                with suppress(ZarathustraError):
                    return await self._send_together(batch)
        finally:
            batch.waiting -= 1
            if batch.sending is not None and not batch.waiting:
                batch.sending.cancel()  # no caller is waiting any more
        return await self._send([thing])

    def _add_to_open_batch(self, thing: T) -> _Batch[T]:
        if len(self._open.items) == self._most:
            self._open = _Batch()
        self._open.items.append(thing)
        self._open.waiting += 1
        return self._open

    async def _send_together(self, batch: _Batch[T]) -> Receipt:
        if batch.sending is None:
            batch.sending = asyncio.ensure_future(self._send(batch.items))
        await asyncio.wait({batch.sending})  # unlike a plain await, a cancelled caller does not cancel the task
        receipt = batch.sending.result()
        return replace(receipt, gas_used=receipt.gas_used // len(batch.items))
