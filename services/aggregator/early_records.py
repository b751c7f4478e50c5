"""Decides whether a record about an unknown task is invalid, or just early because our RPC node is behind.

No vote may be lost because our node lags, so an early record waits until the node can verify it. Other records are
processed meanwhile, so an operator that votes on nonexistent tasks uses up a few slots but delays nobody.
"""

from collections.abc import Callable
from typing import Final

from zarathustra.bus.records import Delivery
from zarathustra.core.types import OperatorId, TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.rate_limits.per_block import PerBlockLimiter

# A record waits until the head's timestamp is this much later than its own.
PATIENCE_MS: Final = 10_000
MAX_CLOCK_SKEW_MS: Final = 2_000  # we do not wait for a record that is dated further in the future
# If the head is this much older than a record, our node is clearly behind. Operators vote only a few blocks after their
# operator set or the task was mined.
FAR_BEHIND_MS: Final = 60_000


class EarlyRecordPolicy:
    """Decides whether to defer a record that our RPC node cannot verify yet, within per-sender limits.

    Each unknown task costs one RPC read per block, and each deferred record takes a slot.
    """

    def __init__(self, view: ChainView, clock: BlockClock, now_ms: Callable[[], int]) -> None:
        self._view = view
        self._clock = clock
        self._now_ms = now_ms
        self._tasks = PerBlockLimiter()
        self._deferred = PerBlockLimiter()

    async def is_far_behind(self, delivery: Delivery) -> bool:
        """Return whether our RPC node's latest block is more than a minute older than a Kafka record.

        The sender chooses the record's timestamp, so a future timestamp is replaced with the current time. Otherwise a
        sender could keep its record deferred for as long as it likes.
        """
        sent_ms = min(delivery.timestamp_ms, self._now_ms())
        return 1_000 * await self._view.fetch_head_time() < sent_ms - FAR_BEHIND_MS

    async def is_ahead(self, delivery: Delivery, sender: OperatorId) -> bool:
        """Return whether the record may refer to a block that our node has not seen yet.

        Raises Invalid(TOO_MANY_RECORDS) if the sender has too many such records in this block.
        """
        if await self.is_far_behind(delivery):
            return True
        self._tasks.admit(sender, delivery.record.key, self._clock.head)
        self._deferred.admit(sender, object(), self._clock.head)  # duplicates count too, as they cost the same
        return await self._is_recent(delivery)

    def check(self, sender: OperatorId, task_id: TaskId) -> None:
        """Raise Invalid(TOO_MANY_RECORDS) if the sender has referred to too many other unknown tasks in this block."""
        self._tasks.check(sender, task_id, self._clock.head)

    async def _is_recent(self, delivery: Delivery) -> bool:
        age_ms = self._now_ms() - delivery.timestamp_ms
        if age_ms < PATIENCE_MS:
            return age_ms >= -MAX_CLOCK_SKEW_MS
        return 1_000 * await self._view.fetch_head_time() < delivery.timestamp_ms + PATIENCE_MS
