"""Keeps the store in line with the chain: pulls and pins the files that fit the budgets, and evicts the others."""

import asyncio
import heapq
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from services.gateway.files.catalog import Catalog
from services.gateway.files.downloads import Downloads
from services.gateway.files.eviction import Evictor
from services.gateway.files.inventory import COMPETITION, KEPT, Inventory
from services.gateway.files.manifests import Manifest, Surveyor
from services.gateway.files.planning import Applicant, Layout, plan_layout
from services.gateway.files.sources import Sources
from services.gateway.files.takedown import Takedown, plan_takedown
from services.gateway.files.unpaid import UnpaidUploads
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES, MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.retention import Tier
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.runtime.denylist import Denylist, DenylistFile
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.cid import BlockId
from zarathustra.store.pulls import PullState
from zarathustra.store.unixfs import MAX_BLOCK_BYTES
from zarathustra.system.loop_clock import get_time

CONDITION: Final = "files"  # the name in /readyz
MAX_PULLS: Final = 8
TURN_SECONDS: Final = 60.0  # a slow file then gives way to others, and resumes later
FAILURE_SECONDS: Final = 0.5  # limits the rate at which we ask all peers for files that nobody has
BACKOFF: Final = Backoff(1.0, 6 * 3_600.0)
PASS_SECONDS: Final = 0.05  # between passes, so that one pass handles a burst of changes
REPLAN_BLOCKS: Final = 50  # losers expire and evictions become due without an event
PAUSE_PER_FILE: Final = 50e-6  # seconds between plans for each file, so that planning leaves most of the CPU free
MAX_HEAD_SECONDS: Final = 3_600  # a node that is further behind lacks projects, whose files must not be evicted
MAX_EXCESS_BYTES: Final = 2 << 30  # beyond the budgets, so that files that wait for eviction cannot fill the store
RELOAD_SECONDS: Final = 600.0  # between listings of all pins, which notice a store that has lost its data


@dataclass(frozen=True)
class Site:
    """The parts of a gateway that replication works with.

    `validate_room` raises Retry(STORE_FULL) if pinning that many more bytes would leave open tasks too little space.
    """

    catalog: Catalog
    inventory: Inventory
    unpaid: UnpaidUploads
    sources: Sources
    budgets: Mapping[Tier, int]
    validate_room: Callable[[int], Awaitable[None]]
    denylist: DenylistFile = field(default_factory=DenylistFile)


class Replicator:
    """The gateway's background job for files. `layout` is its latest decision on what to keep and serve."""

    def __init__(self, site: Site, runtime: Runtime) -> None:
        self.site = site
        self.layout = Layout()
        self.takedown = Takedown()
        self.is_ready = False  # until then, the gateway must not say that it lacks a file
        self.downloads = Downloads(
            site.inventory,
            site.sources,
            runtime.metrics,
            is_urgent=lambda root: root in self.layout.urgent and root not in self.takedown.removed,
            is_late=self._is_late,
        )
        self._runtime = runtime
        self._denylist = Denylist()
        self._surveyor = Surveyor(site.inventory)
        self._evictor = Evictor(site.inventory, site.unpaid, partial(runtime.note_turn, CONDITION))
        self._manifests: dict[ProjectId, Manifest] = {}
        self._stale: set[ProjectId] = set()  # projects of which a file has arrived
        self._has_checkpoint = self._has_read_chain = False
        self._is_restored = False  # whether `layout.admitted` has caught up with the pins from before a restart
        self._planned_at: BlockNumber | None = None
        self._next_plan = 0.0
        self._pins_loaded_at: float | None = None
        self._missing: dict[BlockId, ProjectId] = {}
        self._pulls: dict[BlockId, asyncio.Task[None]] = {}
        self._retries: dict[BlockId, tuple[int, float]] = {}  # a missing file's tries in a row, and its next attempt
        self._spent_turns = Counter[ProjectId]()
        self.awake = asyncio.Event()  # cleared while the clock is idle, and so the catalog may be out of date
        self.awake.set()
        self._woken = asyncio.Event()
        self._declare_metrics()
        runtime.health.wait_for(CONDITION, "starting")

    @property
    def is_informed(self) -> bool:
        """Whether the gateway knows the files of all unfinished projects. Otherwise it deletes nothing."""
        return not self.site.catalog.unknown and self.is_current

    @property
    def is_current(self) -> bool:
        """Whether the gateway has read a recent block."""
        return self._runtime.now_ms() // 1_000 - self.site.catalog.head_time_s < MAX_HEAD_SECONDS

    async def run(self, poll_seconds: float, clock: BlockClock) -> None:
        """Replicate files until cancelled. Outages of the RPC node and the store are waited out."""
        next_poll, has_read, is_resting = 0.0, False, False
        try:
            while True:
                self._woken.clear()
                self._runtime.note_turn(CONDITION)
                if get_time() >= next_poll:
                    next_poll = get_time() + poll_seconds
                    is_resting = has_read and clock.is_idle and self.site.catalog.head >= clock.head
                    has_read = is_resting or await self._try("Chain not read", self._read_chain)
                self.site.unpaid.may_displace = has_read and not is_resting and self.is_informed
                (self.awake.clear if is_resting else self.awake.set)()
                if self._has_read_chain or self.site.catalog.projects:  # a checkpoint is enough to serve files
                    await self._try("Files not replicated", self._run_pass)
                await asyncio.sleep(PASS_SECONDS)
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(next_poll):  # `wait_for` can swallow a cancellation
                        await self._woken.wait()
        finally:
            for pull in self._pulls.values():
                pull.cancel()
            await asyncio.gather(*self._pulls.values(), return_exceptions=True)
            await self.downloads.close()

    async def note_stored(self, root: BlockId) -> None:
        """Take note of a file that has arrived in the store, so that it is served and pinned if the chain names it."""
        await self.site.inventory.add(root)
        self._note_change(root)

    def note_lost(self, root: BlockId) -> None:
        """Take note that the store has lost a file, and probably others."""
        if self.site.inventory.is_pinned(root):
            self._pins_loaded_at = None
        self.site.inventory.forget(root)
        self._note_change(root)

    def validate_competition(self, size: int, max_test_set_bytes: int = MAX_DATA_BYTES) -> None:
        """Raise Retry(STORE_FULL) unless a new competition's files and its test set could be kept until its end."""
        if self.layout.promised + max_test_set_bytes + size > self.site.budgets[Tier.ACTIVE]:
            raise Retry(Reason.STORE_FULL, "the gateway has no room for another competition of this size")

    async def validate_queued(self, size: int) -> None:
        """Raise Retry(STORE_FULL) unless a model could be kept until its turn. Its contributor will have left."""
        if self.layout.needed + size > self.site.budgets[Tier.ACTIVE] + self.site.unpaid.budget:
            raise Retry(Reason.STORE_FULL, "the gateway has no room for another queued model of this size")
        await self.site.validate_room(size)

    def _note_change(self, root: BlockId) -> None:
        self._stale.update(self.layout.named.get(root, ()))
        self._woken.set()

    def _is_late(self, root: BlockId) -> bool:
        """Return whether a competition's task that needs a file is in its second half, or all such tasks are.

        Anybody can name the file in another task. A fresh one must not cover an owner that drips its test set, and an
        old one must not cut a contributor's time. In a competition, operators wait for their own task's half anyway.
        """
        projects, head = self.site.catalog.projects, self.site.catalog.head
        histories = [projects[one] for one in self.layout.urgent.get(root, ()) if one in projects]
        late = [history for history in histories if history.is_task_half_over(head)]
        return any(history.is_competition for history in late) or 0 < len(late) == len(histories)

    async def _try(self, failure: str, work: Callable[[], Awaitable[None]]) -> bool:
        try:
            await work()
        except Retry as error:
            self._runtime.log.warning(failure, reason=error.reason.code, error=str(error))
            return False
        return True

    async def _read_chain(self) -> None:
        if not self._has_checkpoint:
            await self.site.inventory.load_pins()
            await self.site.catalog.restore()
            await self._survey()  # explains the pins of files that were replaced while the gateway was down
            self._has_checkpoint = True
        while not await self.site.catalog.refresh():
            self._runtime.note_turn(CONDITION)
        self._has_read_chain = True

    async def _run_pass(self) -> None:
        if (denylist := self.site.denylist.read()) != self._denylist:
            self._denylist, self._pins_loaded_at = denylist, None  # the validator may have pinned a listed file
        if self._pins_loaded_at is None or get_time() - self._pins_loaded_at >= RELOAD_SECONDS:
            await self.site.inventory.load_pins()
            if not self.is_ready:
                await self.site.unpaid.restore()
            self._pins_loaded_at, self._planned_at = get_time(), None
        await self._survey()
        head = self.site.catalog.head
        is_outdated = self._planned_at is None or abs(head - self._planned_at) >= REPLAN_BLOCKS
        if is_outdated and get_time() >= self._next_plan:
            await self._replan(head)
        if self._planned_at is not None and self.is_informed:  # otherwise an upload may have been paid for
            await self.site.unpaid.remove_expired(self.site.catalog.head_time_s, paid=self.layout.kept)
        self._start_pulls()

    async def _survey(self) -> None:
        """Update the manifests of the projects that have a new event or a new file."""
        projects = self.site.catalog.projects
        for project_id in self._manifests.keys() - projects.keys():  # a reorg
            del self._manifests[project_id]
            self._planned_at = None
        for project_id, history in projects.items():
            known = self._manifests.get(project_id)
            has_event = known is None or (known.history is not history and known.history != history)
            if has_event or project_id in self._stale:
                self._runtime.note_turn(CONDITION)
                await self._survey_project(project_id, known, has_event=has_event)

    async def _survey_project(self, project_id: ProjectId, known: Manifest | None, *, has_event: bool) -> None:
        self._stale.discard(project_id)  # first, because another file may arrive meanwhile
        try:
            manifest = await self._surveyor.survey(self.site.catalog.projects[project_id], known)
        except Retry:
            self._stale.add(project_id)
            raise
        self._manifests[project_id], self._planned_at = manifest, None
        self._evictor.explain(manifest.roots)
        if has_event:  # which may be why a missing file now exists
            self._spent_turns.pop(project_id, None)
            for root in manifest.roots:
                self._retries.pop(root, None)

    async def _replan(self, head: BlockNumber) -> None:
        is_informed = self.is_informed
        await self._plan(head)
        self._is_restored |= is_informed
        await self._pin_kept()
        if is_informed:
            await self._evictor.remove(self.takedown.removed, with_unpaid=self._denylist.files)
            await self._evictor.evict(self.layout, self.site.catalog.head_time_s)
        self._planned_at, self._next_plan = head, get_time() + len(self.layout.named) * PAUSE_PER_FILE

    async def _plan(self, head: BlockNumber) -> None:
        site = self.site
        admitted = self.layout.admitted if self._is_restored else self._restore_admitted()
        promised = {root for root, upload in site.unpaid.uploads.items() if upload.is_for_competition}
        takedown = await asyncio.to_thread(plan_takedown, self._denylist, self._manifests, head)
        applicants = [
            Applicant(
                project_id,
                manifest.exclude(takedown.removed),
                site.catalog.weigh_fee(manifest.history),
                admitted.get(project_id, ()),
                overdraft=0 if promised.isdisjoint(manifest.owners) else site.unpaid.budget,
                queue_overdraft=site.unpaid.budget,
            )
            for project_id, manifest in self._manifests.items()
        ]
        self.layout = await asyncio.to_thread(plan_layout, applicants, head, site.budgets)
        unexplained = self._evictor.list_unexplained()  # the chain named them, or they would not have these pins
        for root in unexplained:
            self._runtime.note_turn(CONDITION)
            await site.inventory.add(root)
        self.takedown = takedown
        site.inventory.publish({*self.layout.named, *unexplained} - takedown.removed)
        self._unexplained.set(len(unexplained))
        self.is_ready = True
        self._runtime.health.fulfil(CONDITION)

    def _restore_admitted(self) -> Mapping[ProjectId, set[BlockId]]:
        """Read from the pins which competitions were admitted before a restart. Sharing one file is not enough."""
        inventory, admitted = self.site.inventory, {}
        for project_id, manifest in self._manifests.items():
            essential = [root for root in manifest.inputs if root in manifest.sizes]
            if all(inventory.get_label(root) == COMPETITION or inventory.is_foreign(root) for root in essential):
                admitted[project_id] = {root for root in manifest.owners if inventory.get_label(root) == COMPETITION}
        return admitted

    async def _pin_kept(self) -> None:
        """Pin the files that are here, and list the missing ones."""
        inventory, layout = self.site.inventory, self.layout
        competing = set[BlockId]().union(*layout.admitted.values())
        room = await self._measure_room()
        for root in layout.kept:
            label, held = COMPETITION if root in competing else KEPT, inventory.get_label(root)
            if held == COMPETITION and not self._is_restored:
                continue  # its competition may be in a block that our node does not have yet
            if root in inventory.files and (held is None or root in self.site.unpaid.uploads):
                room -= inventory.files[root].footprint
                if room < 0 and label == KEPT:
                    self._unkept.inc()
                    continue
            if held == label or (root in inventory.files and await self._pin(root, label)):
                self.site.unpaid.note_paid(root, is_in_competition=label == COMPETITION)
        self._missing = {root: project_id for root, project_id in layout.kept.items() if root not in inventory.files}
        self._retries = {root: retry for root, retry in self._retries.items() if root in self._missing}

    async def _measure_room(self) -> int:
        """Return how many more bytes may be pinned outside competitions, counting those that wait for eviction."""
        site = self.site
        roots = site.inventory.labels.keys() - site.unpaid.uploads.keys() - self._evictor.list_unexplained()
        pinned = [file.footprint for root in roots if (file := await site.inventory.add(root))]
        return sum(site.budgets.values()) + MAX_EXCESS_BYTES - sum(pinned)

    async def _pin(self, root: BlockId, label: str) -> bool:
        self._runtime.note_turn(CONDITION)
        inventory = self.site.inventory
        may_pin = inventory.is_pinned(root) or await self._has_room(inventory.files[root].size)
        return may_pin and await inventory.pin(root, label)

    async def _has_room(self, size: int) -> bool:
        try:
            await self.site.validate_room(size)
        except Retry as error:
            if error.reason is not Reason.STORE_FULL:
                raise
            self._unkept.inc()
            return False
        return True

    def _start_pulls(self) -> None:
        """Pull the most important missing files. Projects with absent or slow files go last, to delay no others."""
        for root in [root for root, pull in self._pulls.items() if pull.done()]:
            self._pulls.pop(root).result()  # raises a bug
        if not self.site.sources.peers.is_loaded:
            return
        now = get_time()
        due = [root for root in self._missing if root not in self._pulls and self._retries.get(root, (0, 0))[1] <= now]
        free = MAX_PULLS - len(self._pulls)
        for root in heapq.nsmallest(free, due, lambda root: self._spent_turns[self._missing[root]]):
            self._pulls[root] = asyncio.create_task(self._pull(root, self._missing[root]))
            self._pulls[root].add_done_callback(lambda _: self._woken.set())

    async def _pull(self, root: BlockId, project_id: ProjectId) -> None:
        """Download a file. If its size is unknown and turns out to be large, the next plan decides on the rest."""
        manifests = [self._manifests[one] for one in self.layout.named.get(root, ()) if one in self._manifests]
        size = max((manifest.sizes.get(root, 0) for manifest in manifests), default=0)
        # An input gets the limit that allows the most padding, because the services may accept it and peers need it.
        is_input = any(root in (*manifest.inputs, *manifest.test_set) for manifest in manifests)
        max_bytes = MAX_ARTEFACT_BYTES if size and is_input else size or MAX_BLOCK_BYTES
        state, started = PullState.UNAVAILABLE, get_time()
        with suppress(Retry):
            if not size or await self._has_room(size):
                state = await self.downloads.pull(root, max_bytes=max_bytes, seconds=TURN_SECONDS)
        # Also after a success, so that no mistake can make us download a file in a tight loop.
        tries = self._retries.get(root, (0, 0.0))[0] + 1
        delay = BACKOFF.compute_delay(tries)
        if state is PullState.STORED or (state is PullState.INVALID and not size):
            self._retries[root] = tries, get_time() + delay - 1
            self._missing.pop(root, None)
            self._note_change(root)
        elif state is not PullState.INVALID and self.downloads.has_advanced(root, started):
            self._retries[root] = 0, get_time() + BACKOFF.first  # the pause lets a waiting file take the turn
            self._spent_turns[project_id] += 1
        else:
            self._retries[root] = tries, get_time() + delay
            self._spent_turns[project_id] += 1
            await asyncio.sleep(FAILURE_SECONDS)

    def _declare_metrics(self) -> None:
        metrics, site = self._runtime.metrics, self.site
        used = metrics.gauge("kept_bytes", "Bytes that each storage budget pays for.", ["tier"])
        budget = metrics.gauge("budget_bytes", "Size of each storage budget.", ["tier"])
        projects = metrics.gauge("kept_projects", "Projects with files in each storage budget.", ["tier"])
        for tier in Tier:
            used.labels(tier=tier.value).set_function(partial(lambda tier: self.layout.used[tier], tier))
            projects.labels(tier=tier.value).set_function(partial(lambda tier: self.layout.projects[tier], tier))
            budget.labels(tier=tier.value).set(site.budgets[tier])
        used.labels(tier=COMPETITION).set_function(lambda: self.layout.promised)
        projects.labels(tier=COMPETITION).set_function(lambda: len(self.layout.admitted))
        budget.labels(tier=COMPETITION).set(site.budgets[Tier.ACTIVE])
        used.labels(tier="unpaid").set_function(lambda: site.unpaid.used)
        budget.labels(tier="unpaid").set(site.unpaid.budget)
        missing = metrics.gauge("missing_files", "Files that fit the budgets, but have not arrived yet.")
        missing.set_function(lambda: len(self._missing))
        unknown = metrics.gauge("unknown_projects", "Unfinished projects whose CIDs no node or peer has supplied.")
        unknown.set_function(lambda: site.catalog.unknown)
        delayed = metrics.gauge("delayed_takedowns", "Denylisted files that stay because a bond may depend on them.")
        delayed.set_function(lambda: len(self.takedown.listed) - len(self.takedown.removed))
        self._unexplained = metrics.gauge("unexplained_pins", "Files that stay because their project is not known.")
        self._unkept = metrics.counter("full_store_skips", "Times that a file fit the budgets, but not the store.")
