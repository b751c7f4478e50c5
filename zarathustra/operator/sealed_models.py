"""Checks and decrypts the sealed models of a task. Keys and plain models exist only in this process's memory.

The checks of a challenger come in an order that makes all operators agree: first those that need no key, and then those
that fail for every recipient or for none.
"""

import asyncio
from dataclasses import dataclass
from typing import Final, Protocol

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients, Seal
from zarathustra.core.task import Task
from zarathustra.core.types import BlockNumber, Bps, Cid, ProjectId, SubmissionIndex
from zarathustra.formats.release_key import KeyPair
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES, find_model_key, open_model, validate_header
from zarathustra.store.cid import parse_cid
from zarathustra.store.downloader import read_start
from zarathustra.store.port import ArtefactSource
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import MIN_CACHED_BYTES

MAX_REMEMBERED_MODELS: Final = 1_024  # anybody can submit files; a forgotten one is decrypted again
OPENING_COPIES: Final = 3  # of a file, which are in memory beside it while it is decrypted


class SealReader(Protocol):
    """The chain reads that sealed models need: a part of `chain.port.TaskReader`."""

    async def fetch_seal(self, project_id: ProjectId, index: SubmissionIndex, cid: Cid) -> Seal | None: ...

    async def fetch_were_recipients(self, recipients: Recipients, offered_at: BlockNumber, quorum_bps: Bps) -> bool: ...


@dataclass(frozen=True)
class SealedFile:
    """A task's sealed champion or challenger."""

    cid: Cid
    seal: Seal
    quorum_bps: Bps
    is_champion: bool


class SealedModels:
    """Opens sealed models with a published key, or with this operator's own copy of the key."""

    def __init__(self, artefacts: ArtefactSource, chain: SealReader, own: KeyPair) -> None:
        self._artefacts = artefacts
        self._chain = chain
        self._own = own
        self._plain_cids = BoundedDict[Cid, Cid](MAX_REMEMBERED_MODELS)  # of large files that have been opened

    async def find(self, task: Task) -> dict[str, SealedFile]:
        """Return a task's sealed models by their field in a request. The chain says which are sealed, not the files."""
        models = {
            "champion": (task.champion_index, task.input.champion_cid),
            "challenger": (task.submission_index, task.input.challenger_cid),
        }
        return {
            name: SealedFile(cid, seal, task.quorum_bps, is_champion=name == "champion")
            for name, (index, cid) in models.items()
            if (seal := await self._chain.fetch_seal(task.project_id, index, cid)) is not None
        }

    def get_plain_cid(self, file: SealedFile) -> Cid | None:
        """Return the name of a large model in the evaluator's cache, or None if we have not opened it."""
        return self._plain_cids.get(file.cid)

    async def unlock(self, file: SealedFile, *, size: int, max_bytes: int) -> bytes:
        """Check a file's header, and return its key. `size` is 0 for a file whose download found it invalid.

        Raises:
            Invalid: The file is invalid for every operator.
            Retry: NOT_RECIPIENT for a challenger that we cannot read, and NO_KEY for such a champion.
        """
        offer = file.seal.offer
        if file.is_champion and offer.key is not None:
            return offer.key  # its header was checked in the task that it won
        start = await fetch_header(self._artefacts, file.cid, size=size, limit=max_bytes + MAX_OVERHEAD_BYTES)
        if file.is_champion:
            return self._unlock_champion(start)
        await validate_header(start, file.seal, file.quorum_bps, self._chain.fetch_were_recipients)
        if (key := offer.key or find_model_key(start, self._own)) is None:
            raise Retry(Reason.NOT_RECIPIENT, "the model is not sealed for this operator's key")
        return key

    async def open(self, file: SealedFile, key: bytes, *, max_bytes: int) -> bytes:
        """Return a plain model of at most `max_bytes`. Raises Invalid(BAD_SEAL | OVERSIZE)."""
        content = await self._artefacts.fetch(file.cid, max_bytes=max_bytes + MAX_OVERHEAD_BYTES)
        is_large = len(content) >= MIN_CACHED_BYTES
        model = await asyncio.to_thread(open_model, content, key) if is_large else open_model(content, key)
        del content
        if len(model) > max_bytes:
            raise Invalid(Reason.OVERSIZE, "the model is too large", limit=max_bytes)
        if len(model) >= MIN_CACHED_BYTES and file.cid not in self._plain_cids:
            self._plain_cids[file.cid] = await asyncio.to_thread(compute_cid, model)
        return model

    def _unlock_champion(self, start: bytes) -> bytes:
        """Return our copy of a champion's key. Lacking one is never Invalid, which would suspend the project."""
        missing = Retry(Reason.NO_KEY, "the champion's key is not published, and this operator has no copy")
        try:
            key = find_model_key(start, self._own)
        except Invalid as error:
            raise missing from error
        if key is None:
            raise missing
        return key


async def fetch_header(artefacts: ArtefactSource, cid: Cid, *, size: int, limit: int) -> bytes:
    """Return the start of a sealed file of at most `limit` bytes, for which `prepare` has returned `size`."""
    if size <= MAX_OVERHEAD_BYTES:  # an invalid file too, whose first blocks may be missing
        return await artefacts.fetch(cid, max_bytes=limit)
    return await read_start(parse_cid(cid), artefacts.fetch_block, length=MAX_OVERHEAD_BYTES, max_bytes=limit)
