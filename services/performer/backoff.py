"""Exponential backoff for a keeper's calls that cost gas and achieve nothing."""

from collections.abc import Hashable
from typing import Final

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.types import BlockNumber

FIRST_DELAY_BLOCKS: Final = 64
MAX_REMEMBERED: Final = 10_000  # an attacker pays for a project and an entry each; past this, the oldest start again


class Backoff:
    """Doubles the delay of a call with each failure in a row, so n blocks cost about log₂(n) transactions."""

    def __init__(self) -> None:
        self._failures = BoundedDict[Hashable, tuple[BlockNumber, int]](
            MAX_REMEMBERED
        )  # the last one's block, the delay

    def is_waiting(self, call: Hashable, head: BlockNumber) -> bool:
        failed_at, delay = self._failures.get(call, (head, 0))
        return head < failed_at + delay

    def note_failure(self, call: Hashable, head: BlockNumber) -> None:
        _, delay = self._failures.pop(call, (head, 0))
        self._failures[call] = head, 2 * delay or FIRST_DELAY_BLOCKS

    def reset(self, call: Hashable) -> None:
        self._failures.pop(call, None)
