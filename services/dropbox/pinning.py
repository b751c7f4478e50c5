"""Pins revealed models until four weeks after their project's end, and the metadata that owners set for good.

Uploads that the chain never names are left to the store's garbage collection.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from zarathustra.chain.stored import StoredProject
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.facts.events import MetadataChanged, SubmissionRevealed
from zarathustra.core.facts.timeline import Seen
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.store.cid import BlockId
from zarathustra.store.pin_names import RELEASE_BLOCKS, name_end
from zarathustra.store.port import ArtefactWriter

POLL_SECONDS: Final = 5.0  # far less than an almost full store keeps what is not pinned
LATE_BLOCKS: Final = 128  # a reveal may move to another block, and a file may come after its reveal
# A store that is away for a moment answers like one that lacks the file. So what was missing is looked for again after
# 1, 2, 4, … passes, for longer than a store keeps what is not pinned.
LAST_PASSES: Final = 1_024
KEPT_BLOCKS: Final = 201_600  # four weeks at 12 s: by then the last entries are evaluated, and the owner has the best

FindReveals = Callable[[BlockNumber], Awaitable[Sequence[Seen]]]
"""Return the reveals and metadata changes from a block on. Raises Retry when no node answers."""

FetchProject = Callable[[ProjectId], Awaitable[StoredProject]]
# A model's project and CID: it may be in several projects, and is needed until the last one ends. Metadata has None.
Reveal = tuple[ProjectId | None, str]


class NoSource:
    """The drop box copies nothing from other nodes. Implements `port.BlockReader`."""

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """Raise Retry(UNAVAILABLE)."""
        raise Retry(Reason.UNAVAILABLE, "block is not in the store", cid=block_id.cid)


class Pinner:
    """Reads the reveals of the whole chain once, then those of the last blocks again and again."""

    def __init__(
        self,
        find_reveals: FindReveals,
        writer: ArtefactWriter,
        runtime: Runtime,
        *,
        fetch_head: Callable[[], Awaitable[BlockNumber]],
        fetch_project: FetchProject,
        chain_id: int,
        probe_store: Callable[[], Awaitable[None]],
        first: BlockNumber,
    ) -> None:
        """Start at block `first`. `probe_store` raises Retry unless the store answers."""
        self._find_reveals = find_reveals
        self._writer = writer
        self._runtime = runtime
        self._fetch_head = fetch_head
        self._fetch_project = fetch_project
        self._chain_id = chain_id
        self._probe_store = probe_store
        self._first = first
        self._done: set[Reveal] = set()  # each of them cost a bond, or an owner's transaction
        self._missing: dict[Reveal, int] = {}  # and the pass in which it was missed first
        self._passes = 0
        self._next_release = BlockNumber(0)
        self._pinned = runtime.metrics.counter("pinned_artefacts", "Revealed parameters that were pinned.")

    async def run(self) -> None:
        """Pin until stopped: a job of the service."""
        while not self._runtime.stop.is_set():
            self._runtime.note_turn("pins")
            try:
                await self.pin_revealed()
            except Retry as error:
                self._runtime.log.warning("Reveals cannot be pinned", reason=error.reason.code, error=str(error))
            await pause(self._runtime.stop, POLL_SECONDS)

    async def pin_revealed(self) -> None:
        """Pin what was revealed and is in the store. Raises Retry when the store or all chain nodes do not answer."""
        await self._probe_store()  # else every file would seem to be missing
        head = await self._fetch_head()
        facts = [seen.fact for seen in await self._find_reveals(self._first)]
        revealed: list[Reveal] = [(None, fact.metadata_cid) for fact in facts if isinstance(fact, MetadataChanged)]
        revealed += [(fact.project_id, fact.parameters_cid) for fact in facts if isinstance(fact, SubmissionRevealed)]
        self._passes += 1
        for reveal in dict.fromkeys([*revealed, *self._list_due()]):
            if reveal not in self._done:
                await self._pin(reveal)
        self._first = BlockNumber(max(self._first, head - LATE_BLOCKS))
        if head >= self._next_release:
            self._next_release = BlockNumber(head + RELEASE_BLOCKS)  # first: a store that refuses is not asked all day
            await self._writer.release(name_end(self._chain_id, head))

    def _list_due(self) -> list[Reveal]:
        """Return which of the missing files are looked for in this pass, and forget those that will never come."""
        ages = {reveal: self._passes - missed for reveal, missed in self._missing.items()}
        for reveal in [reveal for reveal, age in ages.items() if age > LAST_PASSES]:
            del self._missing[reveal]
        return [reveal for reveal, age in ages.items() if age <= LAST_PASSES and age.bit_count() == 1]

    async def _pin(self, reveal: Reveal) -> None:
        project_id, cid = reveal
        try:
            if project_id is None:
                await self._writer.pin(cid, max_bytes=MAX_METADATA_BYTES)
            else:
                project = await self._fetch_project(project_id)
                await self._writer.pin(cid, end=name_end(self._chain_id, project.open_until + KEPT_BLOCKS))
        except Invalid:
            pass  # not a CID, or too large
        except Retry:
            self._missing.setdefault(reveal, self._passes)  # the contributor has another node, or sends it later
            return
        else:
            self._pinned.inc()
            self._runtime.log.info("Revealed parameters are pinned", cid=cid)
        self._missing.pop(reveal, None)
        self._done.add(reveal)
