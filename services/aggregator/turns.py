"""Decides when an operator sends a task's transaction, so that only one aggregator pays for it."""

import asyncio
from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from zarathustra.chain.port import TaskReader
from zarathustra.core.task import Operator, Task, turn_of
from zarathustra.core.types import BlockNumber, OperatorId

SPARE_BLOCKS: Final = 4  # for a takeover to be mined
MIN_SPARE_BLOCKS: Final = 2  # the same, for a transaction that is about to expire


@dataclass(frozen=True)
class Rotation:
    """The order in which a task's operators send its transactions, as the operator `own_id` sees it."""

    operators: Sequence[Operator]
    turn_blocks: int
    own_id: OperatorId

    def is_our_turn(self, head: int) -> bool:
        """Return whether the block after `head` is in our turn."""
        return turn_of(self.operators, BlockNumber(head + 1), self.turn_blocks).operator_id == self.own_id

    def plan_takeover(self, first: int, takeover_blocks: int, is_in_time: Callable[[BlockNumber], bool]) -> int:
        """Return the head at which we send out of turn, for a transaction that has been due since block `first`.

        After `takeover_blocks`, the next operator in the rotation takes over, and then another one after every half of
        that time. If the transaction would expire before the last takeover, the intervals shrink so that all fit.
        If it would expire before the first one, the takeovers begin at once.
        """
        start, count = first + takeover_blocks, len(self.operators)
        if is_in_time(BlockNumber(first + 1)) and not is_in_time(BlockNumber(start + SPARE_BLOCKS)):
            return self._plan_urgent_takeover(first, takeover_blocks, is_in_time)
        turns_away = self._count_turns_away(start)
        delays = range(count * takeover_blocks // 2)
        window = bisect_left(delays, True, key=lambda delay: not is_in_time(BlockNumber(start + delay + SPARE_BLOCKS)))
        return start + window * max(0, turns_away - 1) // count

    def _plan_urgent_takeover(self, first: int, max_delay: int, is_in_time: Callable[[BlockNumber], bool]) -> int:
        """Spread the operators over the blocks that are left, so that each sees whether the one before succeeded."""
        delays = (delay for delay in range(max_delay + 1) if is_in_time(BlockNumber(first + delay + MIN_SPARE_BLOCKS)))
        longest_delay = max(delays, default=0)
        interval = max(1, longest_delay // len(self.operators))
        return first + min(self._count_turns_away(first) * interval, longest_delay)

    def _count_turns_away(self, head: int) -> int:
        """Return how many operators have their turn before ours, from the block after `head`."""
        turns = range(len(self.operators))
        return next((turn for turn in turns if self.is_our_turn(head + turn * self.turn_blocks)), 0)


async def fetch_rotation(reader: TaskReader, task: Task, own_id: OperatorId) -> Rotation:
    members, turn_blocks = await asyncio.gather(reader.fetch_operator_set(task.set_version), reader.fetch_turn_blocks())
    return Rotation(members.operators, turn_blocks, own_id)
