"""Fake models that state their own score, an evaluator for them, and a store that can lose files on demand."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, fields

from tests.kit.scoring.artefacts import SQUARE, evaluator
from zarathustra.core.errors import Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, compute_gain
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Cid, Micro
from zarathustra.formats.versions import has_goal
from zarathustra.operator.priority import get_priority
from zarathustra.store.cid import BlockId, parse_cid
from zarathustra.store.memory import MemoryStore
from zarathustra.store.port import ArtefactWriter
from zarathustra.store.unixfs import Walk
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult, Priority


def make_model(quality: int) -> bytes:
    """Return a fake model that `ModelEvaluator` scores near `quality`."""
    return f"model of quality {quality}".encode()


BROKEN_MODEL = b"no model at all"


@dataclass
class ModelEvaluator:
    """A fake evaluator for `make_model` files. Each round adds the same seeded noise to both models' scores.

    `drift` is added to every score. `busy` is the number of requests still to reject. `on_evaluated` is called before
    each response. Requests block until `gate` is set, and `waiting` lists their priorities.
    """

    drift: int = 0
    busy: int = 0
    on_evaluated: Callable[[], None] = lambda: None
    requests: list[EvaluateRequest] = field(default_factory=list)
    gate: asyncio.Event | None = None
    waiting: list[Priority] = field(default_factory=list)

    async def evaluate(self, request: EvaluateRequest) -> EvaluateResult:
        """Implement the `Evaluate` port."""
        if self.busy > 0:
            self.busy -= 1
            raise Retry(Reason.EVALUATOR_BUSY, "queue is full")
        self.requests.append(request)
        if self.gate is not None:
            self.waiting.append(get_priority())
            try:
                await self.gate.wait()
            finally:
                self.waiting.remove(get_priority())
        self.on_evaluated()
        champion = self._score(request.champion, request)
        if champion is None:
            return EvaluateResult(Code.EVALUATOR_FAILED, Reason.BAD_HEADER, (), ())
        challenger = self._score(request.challenger, request)
        if challenger is None:
            return EvaluateResult(Code.INVALID, Reason.BAD_HEADER, champion, ())
        champion_run, challenger_run = ModelRun(champion, None), ModelRun(challenger, None)
        gain = compute_gain(
            champion_run,
            challenger_run,
            k=request.k,
            alpha_ppm=request.alpha_ppm,
            is_worst_half=has_goal(request.evaluator),
        )
        return EvaluateResult(Code.VALID, None, champion, challenger, gain, losses_digest=keccak(request.seed))

    def _score(self, model: bytes, request: EvaluateRequest) -> tuple[Micro, ...] | None:
        if not model.startswith(b"model of quality "):
            return None
        quality = int(model.rpartition(b" ")[2])
        luck = (sub_seed(request.seed, number)[0] for number in range(request.rounds))
        return tuple(Micro(quality + self.drift + one) for one in luck)


@dataclass(frozen=True)
class Artefacts:
    """The four files of a task. Architecture and evaluator are real, so that the task counts as bit-exact."""

    architecture: bytes = SQUARE
    evaluator: bytes = field(default_factory=evaluator)
    champion: bytes = make_model(500_000)
    challenger: bytes = make_model(900_000)

    async def publish(self, store: ArtefactWriter) -> dict[str, Cid]:
        """Add each file to the store; returns the CIDs by field name."""
        return {each.name: await store.add(getattr(self, each.name)) for each in fields(self)}


class ArtefactStore:
    """An artefact reader backed by a `MemoryStore`, which can simulate lost files.

    Every endpoint reports the files in `missing` as absent. For files in `unanswered`, at least one endpoint does not
    respond. If `is_reachable` is False, no endpoint responds at all.
    """

    def __init__(self, store: MemoryStore) -> None:
        self._store = store
        self.missing: set[str] = set()
        self.unanswered: set[str] = set()
        self.searching: dict[str, asyncio.Event] = {}  # block reads wait for the file's event
        self.is_reachable = True
        self.fetched: list[Cid | str] = []  # files that were requested whole
        self.measured: list[Cid | str] = []  # files of which a block was requested

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """See `store.port.ArtefactReader`."""
        self.fetched.append(cid)
        self._check_served(cid)
        return await self._store.fetch(cid, max_bytes=max_bytes)

    async def prepare(self, cid: Cid | str, *, max_bytes: int) -> int:
        """See `store.port.ArtefactSource`. This fake only fetches the file's root block."""
        walk = Walk(parse_cid(cid), max_bytes=max_bytes)
        return walk.open(walk.root, await self.fetch_block(walk.root.block_id)).size

    async def fetch_block(self, block_id: BlockId) -> bytes:
        """See `store.port.BlockReader`."""
        self.measured.append(block_id.cid)
        if block_id.cid in self.searching:
            await self.searching[block_id.cid].wait()
        self._check_served(block_id.cid)
        return await self._store.fetch_block(block_id)

    def _check_served(self, cid: Cid | str) -> None:
        if not self.is_reachable or cid in self.unanswered:
            raise Retry(Reason.UNAVAILABLE, "no endpoint serves the block", is_absent=False)
        if cid in self.missing:
            raise Retry(Reason.UNAVAILABLE, "no endpoint serves the block", is_absent=True)
