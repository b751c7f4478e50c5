"""Removes the pins of files that the chain's state no longer justifies, a day after it first says so."""

import re
from collections.abc import Callable, Collection
from typing import Final

from services.gateway.files.inventory import COMPETITION, KEPT, Inventory
from services.gateway.files.planning import Layout
from services.gateway.files.unpaid import UnpaidUploads
from zarathustra.store.cid import BlockId

GRACE_SECONDS: Final = 24 * 3_600  # of the chain's time: it outlasts a reorg, and lets an operator correct a budget
_LABEL: Final = re.compile(r"leaving/(\d{1,12})")


class Evictor:
    """Evicts in two steps: it renames a pin to `leaving/<time>`, and removes it at that time.

    A pin that no known project has named is never evicted, because the node may just have failed to report its project.
    """

    def __init__(self, inventory: Inventory, unpaid: UnpaidUploads, note_turn: Callable[[], None]) -> None:
        self._inventory = inventory
        self._unpaid = unpaid
        self._note_turn = note_turn
        self._explained: set[BlockId] = set()
        self._deadlines: dict[BlockId, int] = {}  # also of damaged files, whose pins cannot be renamed

    def explain(self, roots: Collection[BlockId]) -> None:
        """Take note of the files of a known project."""
        self._explained.update(roots)

    def list_unexplained(self) -> set[BlockId]:
        """Return the files that were pinned for a project that is not known now."""
        labels = self._inventory.labels
        return {root for root in labels.keys() - self._explained if labels[root] in (COMPETITION, KEPT)}

    async def evict(self, layout: Layout, now_s: int) -> None:
        """Start or finish the eviction of the files that a layout does not keep. `now_s` is its block's time."""
        labels = self._inventory.labels
        self._explained &= {*labels, *layout.named}
        unneeded = labels.keys() - layout.kept.keys() - self.list_unexplained()
        self._deadlines = {root: deadline for root, deadline in self._deadlines.items() if root in unneeded}
        for root in unneeded:
            self._note_turn()
            async with self._unpaid.changing:
                await self._evict(root, now_s)

    async def remove(self, roots: Collection[BlockId], *, with_unpaid: Collection[BlockId]) -> None:
        """Unpin files at once. A new project may share one, so its upload stays unless it is in `with_unpaid`."""
        for root in filter(self._inventory.is_pinned, roots):
            self._note_turn()
            async with self._unpaid.changing:
                if root in with_unpaid or root not in self._unpaid.uploads:
                    await self._inventory.unpin(root, is_forced=True)
                    self._unpaid.uploads.pop(root, None)

    async def _evict(self, root: BlockId, now_s: int) -> None:
        label = self._inventory.get_label(root) or ""
        if leaving := _LABEL.fullmatch(label):
            deadline = int(leaving[1])
        elif label in (COMPETITION, KEPT):
            deadline = self._deadlines.setdefault(root, now_s + GRACE_SECONDS)
        else:
            return  # an unpaid upload has its own expiry
        if now_s < deadline:
            await self._inventory.pin(root, f"leaving/{deadline}")
        elif root in self._unpaid.uploads:
            await self._unpaid.pin(root)
        else:
            await self._inventory.unpin(root)
