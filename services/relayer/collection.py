"""Gives a class's entries to its host, who grades them with the test set on her own machine."""

import asyncio
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.policy import decline
from services.relayer.revisions import validate_time
from services.relayer.takedown import Takedowns
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.relaying.messages import CollectionRequest, require_signer
from zarathustra.runtime.rate_limits.per_client import RateLimiter

# A limit on the bytes of an IP address would stop a large class halfway, and students may share the host's address.
DOWNLOADS_PER_HOUR: Final = 30  # of each entry


class EntryCollection:
    """The only route by which a stored entry leaves the relayer without a claim."""

    def __init__(self, context: Context, takedowns: Takedowns) -> None:
        self._context = context
        self._takedowns = takedowns
        self._downloads = RateLimiter(DOWNLOADS_PER_HOUR, window_seconds=3_600)

    async def read(self, snapshot: Snapshot, request: CollectionRequest) -> bytes:
        """Return an entry that counts, encrypted to the release key. Raises Invalid unless its host may have it."""
        await self._authorize(snapshot, request)
        [counts] = await self._context.chain.fetch_registered(snapshot, [(request.account, request.commitment)])
        model = self._context.tables.models.find(snapshot.project_id, request.account, request.commitment)
        if model is None or not counts:
            raise Invalid(Reason.NOT_FOUND, "the relayer has no such entry that counts")
        self._takedowns.validate_cid(model.cid)
        self._downloads.take(f"{model.project} {model.account.hex()} {model.commitment.hex()}")
        return await self._read_encrypted(model)

    async def _authorize(self, snapshot: Snapshot, request: CollectionRequest) -> None:
        signed = request.account, request.commitment, request.time
        digest = self._context.digests.collection(snapshot.project_id, *signed)
        require_signer(snapshot.project.owner, digest, request.signature)
        validate_time(request.time, None, self._context.now)  # a release makes the key public, so requests must expire
        if not snapshot.is_class:
            raise decline("a host can read entries only in a class, which is by invitation and has no prize")
        if not await self._context.fetch_host_grades(snapshot):
            raise decline("this class's published rules do not let its host read entries")
        if snapshot.phase is Phase.REGISTRATION:  # also if she has extended a deadline that had just passed
            raise Invalid(Reason.WRONG_PHASE, "a host can read entries only after the deadline")

    async def _read_encrypted(self, model: Model) -> bytes:
        content = self._context.database.read_file(model.project, model.file)
        if model.is_encrypted:
            return content
        key = self._context.tables.competitions.get_public_key(model.project)
        return await asyncio.to_thread(encrypt_entry, key, content, model.salt)
