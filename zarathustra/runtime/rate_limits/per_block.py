"""What each sender may cost in one block, before anything is computed, read or held for it.

A share is taken only by records whose sender is proven. It counts anew in each block: what a service does at one head
is bounded, however many records come.
"""

from collections.abc import Collection, Hashable
from typing import Final

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

# An honest operator has one proposal or vote for each attempt, and repeats each a few times after a rebalance.
MAX_IN_BLOCK: Final = 64
MAX_COUNTED: Final = 10_000  # an operator can replay its records of every old task


class PerBlockLimiter:
    """Counts the different things that a name caused in this block."""

    def __init__(self, share: int = MAX_IN_BLOCK) -> None:
        self._share = share
        self._block: BlockNumber | None = None
        self._caused = BoundedDict[Hashable, set[Hashable]](MAX_COUNTED)

    def admit(self, name: Hashable, thing: Hashable, block: BlockNumber) -> None:
        """Count `thing`. Raises Invalid(TOO_MANY_RECORDS) past the share; the same thing again is no new one."""
        self.check(name, thing, block)
        self._caused.setdefault(name, set()).add(thing)

    def check(self, name: Hashable, thing: Hashable, block: BlockNumber) -> None:
        """Raise Invalid(TOO_MANY_RECORDS) if `admit` would, and count nothing."""
        caused = self._list_caused(name, block)
        if thing not in caused and len(caused) >= self._share:
            raise Invalid(Reason.TOO_MANY_RECORDS, "too many records of one sender in a block")

    def has_place(self, name: Hashable, thing: Hashable, block: BlockNumber, *, share: int) -> bool:
        """Return whether `thing` would be new in this block, and one of the first `share` that `name` causes."""
        caused = self._list_caused(name, block)
        return thing not in caused and len(caused) < share

    def _list_caused(self, name: Hashable, block: BlockNumber) -> Collection[Hashable]:
        if block != self._block:
            self._block = block
            self._caused.clear()
        return self._caused.get(name, ())
