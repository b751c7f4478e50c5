"""Pins revealed models until four weeks after their project ends, and project metadata permanently.

Uploads whose CID never appears on chain are left to the store's garbage collection.
"""

from collections.abc import Awaitable, Callable
from itertools import takewhile
from typing import Final

from zarathustra.chain.events.file_events import EventCursor
from zarathustra.chain.stored import StoredProject
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import MetadataChanged, SubmissionRevealed
from zarathustra.core.project_history import KEPT_BLOCKS
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.store.pin_names import RELEASE_BLOCKS, format_pin_name
from zarathustra.store.port import ArtefactWriter

POLL_SECONDS: Final = 5.0  # far shorter than an almost full store keeps unpinned files
LATE_BLOCKS: Final = 128  # rescanned, as a reorg can move a reveal and an upload can follow its reveal
# A briefly unavailable store looks like one that lacks the file. Missing files are therefore retried after 1, 2, 4, …
# passes, for longer than a store keeps unpinned files.
LAST_PASSES: Final = 1_024
RETRY_AGES: Final = frozenset(takewhile(lambda age: age <= LAST_PASSES, Backoff(1).delays()))
GAP_PASSES: Final = 128  # between tries to read skipped blocks, in case the node has recovered

FetchProject = Callable[[ProjectId], Awaitable[StoredProject]]
# A project and a model's CID. A model can be in several projects, and is kept until the last one ends. For metadata,
# the project is None.
Reveal = tuple[ProjectId | None, str]


class Pinner:
    """Pins uploaded files once their CIDs appear on chain. It scans four weeks once, then only recent blocks."""

    def __init__(
        self,
        events: EventCursor,
        writer: ArtefactWriter,
        runtime: Runtime,
        *,
        fetch_head: Callable[[], Awaitable[BlockNumber]],
        fetch_project: FetchProject,
        chain_id: int,
        probe_store: Callable[[], Awaitable[None]],
        kept_blocks: int = KEPT_BLOCKS,
    ) -> None:
        """`probe_store` must raise Retry if the store is unreachable."""
        self._events = events
        self._writer = writer
        self._runtime = runtime
        self._fetch_head = fetch_head
        self._fetch_project = fetch_project
        self._chain_id = chain_id
        self._probe_store = probe_store
        self._kept_blocks = kept_blocks
        self._first = 0  # of the next scan
        self._gap: int | None = None  # the first block that was skipped because the node lacked its logs
        self._done: set[Reveal] = set()  # bounded, as each entry costs a bond or a transaction
        self._missing: dict[Reveal, int] = {}  # with the pass in which each was first missing
        self._passes = 0
        self._next_release = BlockNumber(0)
        self._pinned = runtime.metrics.counter(
            "pinned_artefacts", "Revealed models and metadata files that were pinned."
        )

    async def run(self) -> None:
        """Pin newly revealed files periodically until the service stops."""
        while not self._runtime.stop.is_set():
            self._runtime.note_turn("pins")
            try:
                await self.pin_revealed()
            except Retry as error:
                self._runtime.log.warning("Reveals cannot be pinned", reason=error.reason.code, error=str(error))
            await pause(self._runtime.stop, POLL_SECONDS)

    async def pin_revealed(self) -> None:
        """Pin uploaded files whose CIDs have appeared on chain, and remove expired pins.

        Raises Retry if the IPFS store or the RPC node is down.
        """
        await self._probe_store()  # otherwise every file would look missing
        head = await self._fetch_head()
        self._passes += 1
        for reveal in self._list_due():
            await self._pin(reveal)
        if self._gap is not None and self._passes % GAP_PASSES == 0:
            self._first, self._gap = self._gap, None
        self._events.move_to(max(self._first, head - self._kept_blocks))
        while self._events.next <= head:
            self._runtime.note_turn("pins")
            await self._pin_next_range(head)
            self._first = self._events.next
        self._first = head - LATE_BLOCKS
        if head >= self._next_release:
            # Set first, so that a failure is not retried constantly.
            self._next_release = BlockNumber(head + RELEASE_BLOCKS)
            await self._writer.release(format_pin_name(self._chain_id, head))

    async def _pin_next_range(self, head: BlockNumber) -> None:
        first, found = self._events.next, await self._events.read(head)
        if found is None and self._gap is None:
            self._gap = first
        facts = [fact for _, fact in found or ()]
        revealed: list[Reveal] = [(None, fact.metadata_cid) for fact in facts if isinstance(fact, MetadataChanged)]
        revealed += [(fact.project_id, fact.parameters_cid) for fact in facts if isinstance(fact, SubmissionRevealed)]
        for reveal in dict.fromkeys(revealed):
            if reveal not in self._done:
                await self._pin(reveal)

    def _list_due(self) -> list[Reveal]:
        """Return the files that were missing from the store earlier and should be looked for again now.

        The interval between tries doubles each time, and a file that stays missing for too long is forgotten.
        """
        ages = {reveal: self._passes - missed for reveal, missed in self._missing.items()}
        for reveal in [reveal for reveal, age in ages.items() if age > LAST_PASSES]:
            del self._missing[reveal]
        return [reveal for reveal, age in ages.items() if age in RETRY_AGES]

    async def _pin(self, reveal: Reveal) -> None:
        project_id, cid = reveal
        try:
            if project_id is None:
                await self._writer.pin(cid, max_bytes=MAX_METADATA_BYTES)
            else:
                project = await self._fetch_project(project_id)
                await self._writer.pin(cid, end=format_pin_name(self._chain_id, project.open_until + self._kept_blocks))
        except Invalid:
            pass  # not a CID, or too large
        except Retry:
            self._missing.setdefault(reveal, self._passes)  # it is on another node, or will be uploaded later
            return
        else:
            self._pinned.inc()
            self._runtime.log.info("Revealed parameters are pinned", cid=cid)
        self._missing.pop(reveal, None)
        self._done.add(reveal)
