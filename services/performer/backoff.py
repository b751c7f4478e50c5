"""Exponential backoff for maintenance (keeper) transactions that cost gas and have no effect."""

from collections.abc import Hashable
from typing import Final

from zarathustra.core import backoff
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.types import BlockNumber

FIRST_DELAY_BLOCKS: Final = 64
MAX_REMEMBERED: Final = 10_000  # each entry costs an attacker a project and a submission; the oldest is evicted


class Backoff:
    """Doubles a call's delay after each consecutive failure, so n blocks cost about log₂(n) transactions."""

    def __init__(self) -> None:
        # For each call: the block of its last failure, and the number of failures in a row.
        self._failures = BoundedDict[Hashable, tuple[BlockNumber, int]](MAX_REMEMBERED)

    def is_waiting(self, call: Hashable, head: BlockNumber) -> bool:
        failed_at, failures = self._failures.get(call, (head, 0))
        return head < failed_at + backoff.Backoff(FIRST_DELAY_BLOCKS).compute_delay(failures)

    def note_failure(self, call: Hashable, head: BlockNumber) -> None:
        _, failures = self._failures.pop(call, (head, 0))
        self._failures[call] = head, failures + 1

    def reset(self, call: Hashable) -> None:
        self._failures.pop(call, None)
