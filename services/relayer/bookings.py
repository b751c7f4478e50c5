"""Admission control for the evaluator: a model's scoring time is booked when it arrives.

All bookings together fit into SCORING_HOURS, and `Scorer` shares the evaluator in proportion to them. A competition
therefore gets its booked time before its claims close, whatever the others' models do.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from services.relayer.competitions import DOWNLOAD_SECONDS, MAX_CACHED, Snapshot
from services.relayer.context import Context
from services.relayer.model import Model
from services.relayer.policy import compute_booking, decline
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.formats.engines import find_engine
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.model_file import measure_work
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.work import compute_holdout_work
from zarathustra.relaying.workload import Workload

COMPETITION_SECONDS: Final = 900  # for downloads and a slow baseline, and so that a small competition is done early
# Models that arrive after the release, and those that are only ranked, get these fractions on top of the bookings.
LATE_SHARE, RANKING_SHARE = 1 / 8, 1 / 24
SHORT_QUEUE_SECONDS: Final = 300
BASELINE_WAIT_SECONDS: Final = 5.0
ENGINES_WAIT_SECONDS: Final = 5.0

FetchNames = Callable[[], Awaitable[frozenset[str]]]


class Bookings:
    """The seconds of scoring that each competition has been promised."""

    def __init__(
        self, context: Context, fetch_engines: FetchNames | None = None, fetch_bases: FetchNames | None = None
    ) -> None:
        self.capacity = int(context.settings.scoring_hours * 3_600)
        self._chain = context.chain
        self._tables = context.tables
        self._baselines = BoundedDict[ProjectId, asyncio.Task[int]](MAX_CACHED)
        self._downloads = asyncio.Semaphore(2)
        self._fetch_engines = fetch_engines
        self._engines: frozenset[str] | None = None
        self._fetch_bases = fetch_bases
        self._bases: frozenset[str] | None = None

    async def require_engine(self, name: str) -> None:
        """Raise Invalid(RELAYER_DECLINED) if the evaluator lacks an opt-in engine, as far as it has told us."""
        engine = find_engine(name)
        if self._fetch_engines is None or (engine and not engine.is_large):
            return
        with suppress(TimeoutError, ZarathustraError):
            self._engines = await asyncio.wait_for(self._fetch_engines(), ENGINES_WAIT_SECONDS)
        if self._engines is not None and name not in self._engines:
            raise decline("the relayer's evaluator lacks this competition's engine; large models need LARGE=true there")

    async def require_base(self, name: str) -> None:
        """Raise Invalid(RELAYER_DECLINED) if the evaluator lacks a pinned base, as far as it has told us."""
        if self._fetch_bases is None or not name:
            return
        with suppress(TimeoutError, ZarathustraError):
            self._bases = await asyncio.wait_for(self._fetch_bases(), ENGINES_WAIT_SECONDS)
        if self._bases is not None and name not in self._bases:
            raise decline("the relayer's evaluator lacks this competition's base model, which needs BASES there")

    def list_booked(self) -> dict[ProjectId, int]:
        """Return each running competition's seconds: those of its early models, or what its owner paid for if more."""
        early, paid = self._tables.models.sum_early_seconds(), self._tables.ledger.sum_reserved_seconds()
        booked = {one: max(early.get(one, 0), paid.get(one, 0)) for one in sorted(early | paid)}
        return {project: COMPETITION_SECONDS + seconds for project, seconds in booked.items() if seconds}

    def compute_limit(self, project_id: ProjectId | None) -> int:
        """Return the seconds that a competition's early models can have in all. None stands for a new one."""
        booked = self.list_booked()
        own = 0 if project_id is None else booked.pop(project_id, 0)
        limit = max(own, min(self.capacity // 2, self.capacity - sum(booked.values())))
        return max(0, limit - COMPETITION_SECONDS)

    def validate(self, snapshot: Snapshot, model: Model, replaced: Model | None) -> None:
        """Raise Invalid(RELAYER_DECLINED) unless there is time to score a model before claims close."""
        if not model.seconds:
            return
        if model.is_early:
            others = self._tables.models.sum_other_early_seconds(model, replaced)
            has_time = others + model.seconds <= self.compute_limit(model.project)
        else:
            has_time = self._has_time_for_late(snapshot, model)
        if not has_time:
            raise decline("the relayer's evaluator has no time left to score this entry before claims close")

    def _has_time_for_late(self, snapshot: Snapshot, model: Model) -> bool:
        queues = self._tables.models.sum_late_seconds()
        own = queues.pop(model.project, 0) + model.seconds
        shared = own + sum(min(own, other) for other in queues.values())
        wait = shared * (1 + LATE_SHARE + RANKING_SHARE) / LATE_SHARE
        return own <= SHORT_QUEUE_SECONDS or wait <= snapshot.competition.claims_until - snapshot.now

    async def estimate_seconds(self, snapshot: Snapshot, model: Model, content: bytes) -> int:
        """Return the time to score a model, by its price and the baseline's, or 0 if no claim depends on it.

        A model whose work is unknown counts as the most expensive one that the project allows.
        """
        are_claims_closed = snapshot.competition.is_released and snapshot.competition.claims_until <= snapshot.now
        if not snapshot.has_prize or are_claims_closed:
            return 0
        spec = await self._chain.fetch_spec(snapshot)
        if workload := Workload.of(spec):
            return compute_booking(workload.seconds, len(content))
        architecture = spec.open_architecture
        own = model.work if model.is_encrypted else await asyncio.to_thread(measure_work, architecture, content)
        works, most = (own, self._get_baseline_work(model.project)), architecture.max_work
        pair = [replace(architecture, max_work=min(most, work or most)) for work in works]
        work = sum(compute_holdout_work(one, spec.evaluator) for one in pair)
        return compute_booking(work / WORK_PER_SECOND, len(content))

    async def load_baseline(self, snapshot: Snapshot, architecture: OpenArchitecture) -> None:
        """Find out the baseline's work. A slow download goes on in the background, for later entries."""
        project_id = snapshot.project_id
        task = self._baselines.get(project_id)
        if task is None or (task.done() and not task.result()):
            task = self._baselines[project_id] = asyncio.create_task(self._measure_baseline(snapshot, architecture))
        await asyncio.wait([task], timeout=BASELINE_WAIT_SECONDS)

    def _get_baseline_work(self, project_id: ProjectId) -> int:
        task = self._baselines.get(project_id)
        return task.result() if task and task.done() else 0

    async def _measure_baseline(self, snapshot: Snapshot, architecture: OpenArchitecture) -> int:
        try:
            async with asyncio.timeout(DOWNLOAD_SECONDS), self._downloads:
                file = await self._chain.artefacts.fetch(snapshot.params.parameters_cid, max_bytes=MAX_PARAMETERS_BYTES)
                return await asyncio.to_thread(measure_work, architecture, file)
        except TimeoutError, ZarathustraError:
            return 0
