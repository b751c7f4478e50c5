"""Per-block rate limit on each sender's records, applied before any costly work is done for them.

Only authenticated records count against a sender's limit. The counts reset with each block, which bounds a service's
work per block however many records arrive.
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
    """Limits the number of distinct items that each sender can submit per block."""

    def __init__(self, share: int = MAX_IN_BLOCK) -> None:
        self._share = share
        self._block: BlockNumber | None = None
        self._caused = BoundedDict[Hashable, set[Hashable]](MAX_COUNTED)

    def admit(self, name: Hashable, thing: Hashable, block: BlockNumber) -> None:
        """Count an item for the sender `name`, ignoring duplicates. Raises Invalid(TOO_MANY_RECORDS) over the limit."""
        self.check(name, thing, block)
        self._caused.setdefault(name, set()).add(thing)

    def check(self, name: Hashable, thing: Hashable, block: BlockNumber) -> None:
        """Raise Invalid(TOO_MANY_RECORDS) if the item would exceed the sender's limit, without counting it."""
        caused = self._list_counted_items(name, block)
        if thing not in caused and len(caused) >= self._share:
            raise Invalid(Reason.TOO_MANY_RECORDS, "too many records of one sender in a block")

    def has_capacity(self, name: Hashable, thing: Hashable, block: BlockNumber, *, share: int) -> bool:
        """Return whether the item is new in this block and the sender has fewer than `share` items so far."""
        caused = self._list_counted_items(name, block)
        return thing not in caused and len(caused) < share

    def _list_counted_items(self, name: Hashable, block: BlockNumber) -> Collection[Hashable]:
        if block != self._block:
            self._block = block
            self._caused.clear()
        return self._caused.get(name, ())
