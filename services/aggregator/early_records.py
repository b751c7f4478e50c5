"""Whether a record may only be early: our own node may be behind its sender's.

No vote may be lost because our node is behind, so it waits until our node can judge it. It waits beside the others,
which are folded meanwhile: an operator that votes on tasks that do not exist fills a few places, and delays nobody.
"""

from collections.abc import Callable
from typing import Final

from zarathustra.bus.records import Delivery
from zarathustra.core.types import OperatorId, TaskId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.rate_limits.per_block import PerBlockLimiter

# A record waits until the head is this much younger than the record.
PATIENCE_MS: Final = 10_000
MAX_CLOCK_SKEW_MS: Final = 2_000  # we do not wait for a record that is dated further in the future
# A head so much older than a record shows by itself that our node is behind. Operators are listed, and vote on a task,
# some blocks after the set or the task was mined.
FAR_BEHIND_MS: Final = 60_000


class EarlyRecordPolicy:
    """Counts what is looked for in vain: each such task costs our node a read in a block, and each record a place."""

    def __init__(self, view: ChainView, clock: BlockClock, now_ms: Callable[[], int]) -> None:
        self._view = view
        self._clock = clock
        self._now_ms = now_ms
        self._tasks = PerBlockLimiter()
        self._in_vain = PerBlockLimiter()

    async def is_far_behind(self, delivery: Delivery) -> bool:
        """Return whether our node lacks the blocks of the minute before the record.

        The sender dates its record. One from the future counts as sent now: else it would wait until then.
        """
        sent_ms = min(delivery.timestamp_ms, self._now_ms())
        return 1_000 * await self._view.fetch_head_time() < sent_ms - FAR_BEHIND_MS

    async def is_ahead(self, delivery: Delivery, sender: OperatorId) -> bool:
        """Return whether our node may still be about to see what the record is about.

        Raises Invalid(TOO_MANY_RECORDS) for a sender with too many such records in this block.
        """
        if await self.is_far_behind(delivery):
            return True
        self._tasks.admit(sender, delivery.record.key, self._clock.head)
        self._in_vain.admit(sender, object(), self._clock.head)  # one that comes again costs as much
        return await self._is_young(delivery)

    def check(self, sender: OperatorId, task_id: TaskId) -> None:
        """Raise Invalid(TOO_MANY_RECORDS) if our node lacks many other tasks that the sender named."""
        self._tasks.check(sender, task_id, self._clock.head)

    async def _is_young(self, delivery: Delivery) -> bool:
        age_ms = self._now_ms() - delivery.timestamp_ms
        if age_ms < PATIENCE_MS:
            return age_ms >= -MAX_CLOCK_SKEW_MS
        return 1_000 * await self._view.fetch_head_time() < delivery.timestamp_ms + PATIENCE_MS
