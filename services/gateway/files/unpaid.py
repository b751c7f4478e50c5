"""Keeps a project's files between their upload and the owner's payment. They are pinned, but not served."""

import asyncio
import re
from collections.abc import Callable, Collection
from typing import Final

from services.gateway.files.inventory import Inventory
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.retention import Upload, make_room
from zarathustra.store.cid import BlockId

KEEP_SECONDS: Final = 6 * 3_600  # enough for a slow upload and a transaction that waits for cheaper gas
MIN_CHARGE_BYTES: Final = 1 << 20  # per file, so that the budget also limits the number of uploads
_LABEL: Final = re.compile(r"unpaid(-competition)?/(\d{1,12})")


class UnpaidUploads:
    """The uploads that no project names yet, within one budget. The pins' names hold their expiry."""

    def __init__(self, inventory: Inventory, budget: int, now_s: Callable[[], int]) -> None:
        self.budget = budget
        self.uploads: dict[BlockId, Upload] = {}
        self.may_displace = False  # while the gateway is behind the chain, any upload may have been paid for
        self.changing = asyncio.Lock()  # held while pins change, so that the replicator never removes a new one
        self._inventory = inventory
        self._now_s = now_s

    @property
    def used(self) -> int:
        return sum(upload.size for upload in self.uploads.values())

    async def restore(self) -> None:
        """Read the uploads back from the pins after a restart. Their clients are unknown, so each counts separately."""
        for root, label in self._inventory.labels.items():
            if (found := _LABEL.fullmatch(label)) and (file := await self._inventory.add(root)):
                self.uploads[root] = Upload(root.cid, _charge(file.size), int(found[2]), bool(found[1]))

    def validate_room(self, client: str, size: int) -> Collection[BlockId]:
        """Return the uploads that would make way for a new one. Raises Retry(STORE_FULL) if none would."""
        dropped = make_room(self.uploads, client, _charge(size), budget=self.budget)
        if dropped is None:
            raise Retry(Reason.STORE_FULL, "the gateway has no room for more unpaid uploads from this address")
        if dropped and not self.may_displace:
            raise Retry(Reason.STORE_FULL, "the gateway has no room for unpaid uploads until it has read the chain")
        return dropped

    async def add(self, root: BlockId, client: str, size: int, *, is_for_competition: bool) -> None:
        """Pin a file that was just stored, or renew its pin. Raises Retry if there is no room or the store fails."""
        async with self.changing:
            earlier = self.uploads.get(root)
            for dropped in () if earlier else self.validate_room(client, size):
                del self.uploads[dropped]
                await self._unpin(dropped)
            is_for_competition |= earlier is not None and earlier.is_for_competition
            expiry = self._now_s() + KEEP_SECONDS
            self.uploads[root] = Upload(
                earlier.client if earlier else client, _charge(size), expiry, is_for_competition
            )
            if not (self._is_kept(root) or await self.pin(root)):
                del self.uploads[root]
                raise Retry(Reason.UNAVAILABLE, "the store has lost the upload")

    async def pin(self, root: BlockId) -> bool:
        """Pin an upload under a name with its expiry. Return False if the store has lost it."""
        upload = self.uploads[root]
        label = f"unpaid{'-competition' if upload.is_for_competition else ''}/{upload.expires_at}"
        return await self._inventory.pin(root, label, replaces_expiring=False)

    def note_paid(self, root: BlockId, *, is_in_competition: bool) -> None:
        """Stop charging a file that a project's budget pays for. A competition's file waits for its admission."""
        if root in self.uploads and (is_in_competition or not self.uploads[root].is_for_competition):
            del self.uploads[root]

    async def remove_expired(self, chain_time_s: int, *, paid: Collection[BlockId]) -> None:
        """Unpin the uploads that were not paid for in time. Payments after `chain_time_s` are not known yet.

        A `paid` file keeps its pin here until its project's budget has room for it.
        """
        now = min(self._now_s(), chain_time_s)
        for root in [root for root, upload in self.uploads.items() if upload.expires_at <= now]:
            async with self.changing:
                is_waiting = root in paid and not self._is_kept(root) and not self._inventory.is_foreign(root)
                if root in self.uploads and self.uploads[root].expires_at <= now and not is_waiting:
                    await self._unpin(root)
                    del self.uploads[root]

    async def _unpin(self, root: BlockId) -> None:
        if not self._is_kept(root):
            await self._inventory.unpin(root)

    def _is_kept(self, root: BlockId) -> bool:
        """Return whether the file is pinned for a project that names it too."""
        label = self._inventory.get_label(root)
        return label is not None and not _LABEL.fullmatch(label)


def _charge(size: int) -> int:
    return max(size, MIN_CHARGE_BYTES)
