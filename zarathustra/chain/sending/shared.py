"""Batches concurrent items into one transaction. Several certificates can become due in the same block.

item ─┐
item ─┼─ same event loop iteration ─▶ one transaction ─▶ each caller gets the receipt, with its share of gas
item ─┘                                      ├─ if it is refused, the items that pass a check share another one
                                            ╰─ any item that is left is sent alone, and gets its own error
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from zarathustra.chain.port import Receipt
from zarathustra.core.errors import Invalid, ZarathustraError


class _Sent(NamedTuple):
    """The positions of a batch's items that were mined together, and the receipt of each."""

    places: Sequence[int]
    receipt: Receipt


@dataclass
class _Batch[T]:
    """Items that share one transaction. `sending` is its task, which starts once the batch is closed."""

    items: list[T] = field(default_factory=list)
    waiting: int = 0
    sending: asyncio.Task[_Sent] | None = None


class SharedSender[T]:
    """Merges items that are submitted concurrently into one transaction. Safe for concurrent use."""

    def __init__(
        self,
        send: Callable[[Sequence[T]], Awaitable[Receipt]],
        *,
        most: int,
        would_succeed: Callable[[T], Awaitable[bool]] | None = None,
    ) -> None:
        """Create the batcher. `send` must submit up to `most` items in one atomic transaction.

        With `would_succeed`, which simulates one item, the others stay together if some items are refused.
        """
        self._send = send
        self._would_succeed = would_succeed
        self._most = most
        self._open: _Batch[T] = _Batch()

    async def send(self, thing: T) -> Receipt:
        """Send an item and return the receipt once it is mined. Raises only errors that this item causes by itself."""
        batch = self._add_to_open_batch(thing)
        place = len(batch.items) - 1
        try:
            await asyncio.sleep(0)  # let concurrent callers join
            if self._open is batch:
                self._open = _Batch()
            if len(batch.items) > 1:
                with suppress(ZarathustraError):
                    sent = await self._wait_for_batch(batch)
                    if place in sent.places:
                        return sent.receipt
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

    async def _wait_for_batch(self, batch: _Batch[T]) -> _Sent:
        if batch.sending is None:
            batch.sending = asyncio.ensure_future(self._send_acceptable(batch.items))
        await asyncio.wait({batch.sending})  # unlike a plain await, a cancelled caller does not cancel the task
        return batch.sending.result()

    async def _send_acceptable(self, items: Sequence[T]) -> _Sent:
        """Send all items, or else those that would succeed. Another sender may have been faster with the rest."""
        try:
            return await self._send_together(items, range(len(items)))
        except Invalid:
            if self._would_succeed is None:
                raise
            verdicts = await asyncio.gather(*map(self._would_succeed, items))
            places = [place for place, would_succeed in enumerate(verdicts) if would_succeed]
            if not 1 < len(places) < len(items):
                raise
        return await self._send_together(items, places)

    async def _send_together(self, items: Sequence[T], places: Sequence[int]) -> _Sent:
        receipt = await self._send([items[place] for place in places])
        return _Sent(places, replace(receipt, gas_used=receipt.gas_used // len(places)))
