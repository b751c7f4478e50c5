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
        """
        start, count = first + takeover_blocks, len(self.operators)
        turns_away = next((turns for turns in range(count) if self.is_our_turn(start + turns * self.turn_blocks)), 0)
        delays = range(count * takeover_blocks // 2)
        window = bisect_left(delays, True, key=lambda delay: not is_in_time(BlockNumber(start + delay + SPARE_BLOCKS)))
        return start + window * max(0, turns_away - 1) // count


async def fetch_rotation(reader: TaskReader, task: Task, own_id: OperatorId) -> Rotation:
    members, turn_blocks = await asyncio.gather(reader.fetch_operator_set(task.set_version), reader.fetch_turn_blocks())
    return Rotation(members.operators, turn_blocks, own_id)
