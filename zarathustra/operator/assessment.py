"""Evaluates a task for a performer or attester: fetches its artefacts, calls the evaluator service, builds a report.

An invalid architecture, evaluator or champion is the project owner's fault and gives the code EVALUATOR_FAILED. An
invalid challenger is the contributor's fault and gives INVALID. An artefact that no node serves raises Retry, and
`is_withheld` says whether its absence can become the verdict UNAVAILABLE.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Coroutine, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import TaskKind
from zarathustra.core.digests import input_hash
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TASK_BYTES
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import LASTING_REASONS, MACHINE_REASONS, LaterReason, Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Cid, ProjectId, Seed
from zarathustra.formats.baseline_runs import score_baseline
from zarathustra.formats.evaluators.holdout import find_holdout, find_test_set_cid, find_test_set_limit  # noqa: TID251
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.opt_in import require_known_format
from zarathustra.formats.parameters import (
    compute_max_base_bytes,
    compute_max_parameters_bytes,
    compute_max_test_set_bytes,
)
from zarathustra.formats.report import conclude, unavailable_result
from zarathustra.formats.sealed_model import MAX_OVERHEAD_BYTES
from zarathustra.formats.versions import JSON_FORMATS, KNOWN_FORMATS, find_format, has_goal
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.operator.file_cache import FileCache
from zarathustra.operator.priority import get_priority
from zarathustra.operator.sealed_models import OPENING_COPIES, SealedFile, SealedModels
from zarathustra.runtime.rate_limits.fair_semaphore import FairSemaphore
from zarathustra.store.cid import choose_data
from zarathustra.store.port import ArtefactSource
from zarathustra.wire.evaluator import MIN_CACHED_BYTES, EvaluateRequest, EvaluateResult, Priority

# Enough for one task with the largest files. With smaller files, later tasks are prefetched during scoring.
MAX_HELD_BYTES: Final = MAX_TASK_BYTES
SMALL_TASK_BYTES: Final = 16 << 20
RESERVED_BYTES: Final = 4 * SMALL_TASK_BYTES  # further memory for small tasks, which large ones cannot block
BUSY_SECONDS: Final = 1.0
MAX_UNFINISHED: Final = 1024  # failed tasks to remember; evicted ones are tried again


Evaluate = Callable[[EvaluateRequest], Awaitable[EvaluateResult]]
TakeTurn = Callable[[], AbstractAsyncContextManager[None]]


@dataclass(frozen=True)
class Assessment:
    """An operator's result for a task: the scores, the reason if the code is not VALID, and the encoded report.

    - `named_cids` are the base model and data set that the artefacts refer to, and the baseline if a win needs it.
    - `is_reproducible` means that every honest machine gets this result: a JSON evaluator on a bit-exact engine.
    - `losses_digest` is the secret behind evaluation proofs. It is empty unless the result is exact and VALID.
    - `max_bytes` has the size limit that applied to each weights file, base model and data set.
    """

    scores: Scores
    reason: Reason | LaterReason | None
    report: bytes
    named_cids: tuple[Cid, ...] = ()
    is_reproducible: bool = False
    losses_digest: bytes = field(default=b"", repr=False)
    max_bytes: Mapping[Cid, int] = field(default_factory=dict, compare=False)


# `Assessor.assess`, or a dishonest variant of it in the development network.
Assess = Callable[..., Coroutine[Any, Any, Assessment]]


class ChallengerAbsent(Retry):
    """No IPFS node currently serves the challenger's weights."""


def is_withheld(task: Task, error: Retry) -> bool:
    """Return whether an evaluation failed because the party that is being judged does not serve a file.

    That is the contributor's model, or any of the owner's files in the check of a test set. In other tasks a missing
    file of the owner's gives no verdict, because the contributor would pay for it.
    """
    is_absent = error.details.get("is_absent") is True
    return isinstance(error, ChallengerAbsent) or (is_absent and task.kind is TaskKind.CHECK)


def give_up(task: Task, seed: Seed, reason: Reason) -> Assessment:
    """Build the result that this operator reports for a task that it could not evaluate.

    The result code is UNFINISHED if the evaluation exceeded this machine's limits, and otherwise UNAVAILABLE.
    """
    is_unfinished = reason in MACHINE_REASONS
    result = EvaluateResult(Code.UNFINISHED, reason, (), ()) if is_unfinished else unavailable_result()
    conclusion = conclude(result, task_id=task.task_id, input_hash=input_hash(task.input_root, seed))
    return Assessment(conclusion.scores, reason, conclusion.report)


class Assessor:
    """Evaluates tasks within a shared memory limit, and remembers the tasks that this machine could not finish."""

    def __init__(
        self,
        artefacts: ArtefactSource,
        evaluate: Evaluate,
        *,
        cache: EvaluatorClient | None = None,
        sealed: SealedModels | None = None,
        count_workers: Callable[[], int] = lambda: 1,
        busy_seconds: float = BUSY_SECONDS,
        draw: Callable[[], float] = random.random,
    ) -> None:
        """Create an assessor.

        `count_workers` returns how many models the evaluator service scores at once. It limits the concurrent requests
        per priority, and the lowest priority gets only one. `busy_seconds` is the retry delay for a busy evaluator that
        sends no Retry-After. `draw` returns a random number between 0 and 1, for jitter.

        With `cache`, the large files that this evaluator service already has are neither loaded nor sent. Without
        `sealed`, every model counts as plain, so a service must pass it.
        """
        self._artefacts = artefacts
        self._named_files = FileCache(artefacts)
        self._evaluate = evaluate
        self._cache = cache
        self._sealed = sealed
        self._busy_seconds = busy_seconds
        self._draw = draw
        self._memory = FairSemaphore(MAX_HELD_BYTES)
        self._reserved_memory = FairSemaphore(RESERVED_BYTES)
        self._count_workers = count_workers
        # One semaphore per priority, so that urgent work never waits for less urgent work.
        self._turns = {priority: FairSemaphore(1) for priority in Priority}
        self._large_queues = {priority: FairSemaphore(1) for priority in Priority}
        self._unfinished = BoundedDict[bytes, Reason](MAX_UNFINISHED)

    async def assess(self, task: Task, seed: Seed, *, gives_up_on_challenger: bool) -> Assessment:
        """Evaluate `task` on the data sampled with `seed`, waiting for memory and for the evaluator service.

        Raises:
            Retry: An artefact or the evaluator service is unreachable, or the evaluation exceeds this machine's limits
                (one of `LASTING_REASONS`). The latter is cached, so the same input fails again immediately. Also
                raised instead of EVALUATOR_FAILED for a claim whose test set has passed its check, for the format of a
                later release, and for a sealed model whose key we lack (NOT_RECIPIENT or NO_KEY).
            Invalid: The evaluator service rejects the request.
            ChallengerAbsent: No node has the challenger's weights. With `gives_up_on_challenger`, the result has
                the code UNAVAILABLE instead.
        """
        key = input_hash(task.input_root, seed)
        if key in self._unfinished:
            raise Retry(self._unfinished[key], "this machine did not finish the evaluation before")
        files, baseline = _TaskFiles(sealed=await self._sealed.find(task) if self._sealed else {}), None
        try:
            files = await self._download_and_measure(task, files.sealed)
            result = await self._evaluate_task(task, seed, files, gives_up_on_challenger)
            evaluate_baseline = partial(self._evaluate_baseline, task, seed, files)
            baseline = await score_baseline(
                result, task.input.rewards, evaluate_baseline, tolerance=task.input.tolerance
            )
        except _EarlyResult as end:
            result = end.result
        except Retry as error:
            if error.reason in LASTING_REASONS:
                self._unfinished[key] = error.reason
            raise
        if task.kind is TaskKind.CLAIM and result.code is Code.EVALUATOR_FAILED:
            # The same files passed the check, so the fault is not the entrant's, who would lose its bond.
            raise Retry(Reason.BAD_EVALUATOR, "the baseline fails on a test set that passed its check")
        conclusion = conclude(
            result, task_id=task.task_id, input_hash=key, is_sealed=bool(files.sealed), baseline=baseline
        )
        # A worker's malformed response is CRASH.
        is_reproducible = files.is_reproducible and result.reason not in MACHINE_REASONS
        return Assessment(
            scores=conclusion.scores,
            reason=result.reason,
            report=conclusion.report,
            named_cids=(*files.named_cids, *filter(None, [files.baseline_cid])),
            is_reproducible=is_reproducible,
            losses_digest=result.losses_digest if is_reproducible else b"",
            max_bytes=files.list_limits(task),
        )

    async def _download_and_measure(self, task: Task, sealed: Mapping[str, SealedFile]) -> "_TaskFiles":
        """Have our IPFS node download the task's files, and return their sizes.

        The contents are not kept, because many tasks may be waiting for memory.
        """
        architecture, evaluator = await self._fetch_architecture_and_evaluator(task)
        require_known_format(evaluator, architecture)
        base_cid, data_cid = find_named_cid(architecture), _find_data_cid(evaluator, task.input.data)
        max_bytes, max_base_bytes, max_test_set_bytes, has_exact_engine = _read_architecture_limits(architecture)
        # The model's limit counts too, or an owner could declare more than this service's memory holds.
        max_data_bytes = min(find_test_set_limit(evaluator), max_test_set_bytes) if task.input.data else MAX_DATA_BYTES
        weights = _list_weights_limits(task, max_bytes, sealed)
        sizes = {cid: await self._download_to_node(cid, limit) for cid, limit in weights.items()}
        # Only a win needs the baseline. But without it nobody could win, so a miss must not cost a fee either.
        rewards = task.input.rewards
        baseline_cid = rewards.baseline_cid if rewards and rewards.rewards_paid and has_goal(evaluator) else None
        for cid, most in ((base_cid, max_base_bytes), (data_cid, max_data_bytes), (baseline_cid, max_bytes)):
            if cid is not None:
                sizes[cid] = self._named_files.get_size(cid) or await self._download_to_node(cid, most)
                if isinstance(absence := sizes[cid], Retry):
                    raise absence
        sizes |= {task.input.architecture_cid: len(architecture), task.input.evaluator_cid: len(evaluator)}
        is_reproducible = has_exact_engine and find_format(evaluator) in JSON_FORMATS
        limits = max_bytes, max_base_bytes, max_data_bytes
        return _TaskFiles(base_cid, data_cid, sizes, *limits, is_reproducible, sealed, baseline_cid)

    async def _fetch_architecture_and_evaluator(self, task: Task) -> tuple[bytes, bytes]:
        fetch = self._artefacts.fetch
        return (
            await _blame_owner(fetch(task.input.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)),
            await _blame_owner(fetch(task.input.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)),
        )

    async def _evaluate_task(self, task: Task, seed: Seed, files: "_TaskFiles", gives_up: bool) -> EvaluateResult:
        given = task.input
        cids = given.architecture_cid, given.evaluator_cid, given.champion_cid, given.challenger_cid
        sizes = [files.sizes[cid] for cid in (*cids, *files.named_cids)]  # a file that is used twice is held twice
        largest_sealed = max((files.get_size(file.cid) for file in files.sealed.values()), default=0)
        held_bytes = sum(size for size in sizes if isinstance(size, int)) + OPENING_COPIES * largest_sealed
        load = partial(self._load_request, task, seed, files, gives_up)
        async with self._reserve(held_bytes, task.project_id) as take_turn:
            cache, large_files = self._cache, files.list_large(task)
            names = self._name_in_cache(large_files, files)
            if cache and large_files and (cached := await cache.find_cached(names)) is not None:
                evaluate = partial(cache.evaluate_cached, omitted=cached)
                try:
                    return await self._evaluate_in_turn(evaluate, await load(omitted=cached), take_turn)
                except Retry as error:
                    if error.reason is not Reason.NOT_FOUND:
                        raise
            return await self._evaluate_in_turn(self._evaluate, await load(omitted=()), take_turn)

    async def _evaluate_baseline(self, task: Task, seed: Seed, files: "_TaskFiles", cid: Cid) -> EvaluateResult:
        """Score the baseline against itself, as the project's first task did, but on this task's seed."""
        first_task = replace(task, input=replace(task.input, champion_cid=cid, challenger_cid=cid, k=0))
        try:
            return await self._evaluate_task(first_task, seed, replace(files, sealed={}), gives_up=False)
        except _EarlyResult as end:
            return end.result

    def _name_in_cache(self, large_files: Mapping[str, Cid], files: "_TaskFiles") -> dict[str, Cid]:
        """Return the CIDs under which the evaluator service may have these files. It sees only plain models."""
        named = {name: cid for name, cid in large_files.items() if name not in files.sealed}
        for name, file in files.sealed.items():
            if self._sealed and name in large_files and (plain_cid := self._sealed.get_plain_cid(file)):
                named[name] = plain_cid
        return named

    async def _load_request(
        self, task: Task, seed: Seed, files: "_TaskFiles", gives_up: bool, *, omitted: Container[str]
    ) -> EvaluateRequest:
        """Read a task's files into a request, and leave the `omitted` fields empty."""

        async def fetch_weights(name: str, cid: Cid) -> bytes:
            """Fetch a weights file, or re-raise the error from the earlier attempt to download and measure it.

            A file that was missing then is not tried again, because no memory was reserved for it.
            """
            if isinstance(size := files.sizes[cid], Retry):
                raise size
            if self._sealed is None or (file := files.sealed.get(name)) is None:
                return b"" if name in omitted else await self._artefacts.fetch(cid, max_bytes=files.max_bytes)
            # A cached model is checked too, or a copy of its file would be valid for another seller.
            key = await self._sealed.unlock(file, size=size, max_bytes=files.max_bytes)
            return b"" if name in omitted else await self._sealed.open(file, key, max_bytes=files.max_bytes)

        async def fetch_named(name: str, cid: Cid | None, max_bytes: int) -> bytes:
            return b"" if name in omitted else await self._named_files.fetch(cid, max_bytes=max_bytes)

        architecture, evaluator = await self._fetch_architecture_and_evaluator(task)
        return EvaluateRequest(
            input_hash=input_hash(task.input_root, seed),
            architecture=architecture,
            evaluator=evaluator,
            base=await _blame_owner(fetch_named("base", files.base_cid, files.max_base_bytes)),
            data=await _blame_owner(fetch_named("data", files.data_cid, files.max_data_bytes)),
            champion=await _blame_owner(fetch_weights("champion", task.input.champion_cid)),
            challenger=await _blame_contributor(fetch_weights("challenger", task.input.challenger_cid), gives_up),
            seed=seed,
            rounds=task.input.rounds,
            k=task.k,
            alpha_ppm=task.input.alpha_ppm,
            formats=KNOWN_FORMATS,
            entries=task.input.entries,
        )

    async def _evaluate_in_turn(
        self, evaluate: Evaluate, request: EvaluateRequest, take_turn: TakeTurn
    ) -> EvaluateResult:
        async with take_turn():
            result = await self._call_evaluator(evaluate, request)
            self._resize_turns()  # a backlog that already waits must use new replicas too
            return result

    def _resize_turns(self) -> FairSemaphore:
        """Fit the current priority's semaphore to the evaluator's last reported capacity, and return it."""
        turns = self._turns[get_priority()]
        turns.size = 1 if get_priority() is Priority.LOW else self._count_workers()
        return turns

    @asynccontextmanager
    async def _reserve(self, size: int, project_id: ProjectId) -> AsyncIterator[TakeTurn]:
        """Reserve memory for an evaluation, and yield a function that waits until the evaluator has capacity.

        Urgent evaluations get their memory first, so that they can load their files while they wait. The others wait
        for the evaluator first, so that their files do not fill the memory in the meantime.
        """
        priority, take_turn = get_priority(), partial(self._resize_turns().take, 1, project_id)
        if priority < Priority.EARLY:
            async with self._take_memory(size, project_id):
                yield take_turn
            return
        # Large tasks go one by one, or they could hold all turns while they wait for memory.
        queue = self._large_queues[priority].take(1, project_id) if size > SMALL_TASK_BYTES else nullcontext()
        async with AsyncExitStack() as held:
            async with queue:
                await held.enter_async_context(take_turn())
                await held.enter_async_context(self._take_memory(size, project_id))
            yield nullcontext

    def _take_memory(self, size: int, project_id: ProjectId) -> AbstractAsyncContextManager[None]:
        """Wait for memory. A small task takes none that a large one is waiting for, so neither delays the other."""
        needs_reserve = size <= SMALL_TASK_BYTES and not self._memory.has_room(size)
        return (self._reserved_memory if needs_reserve else self._memory).take(size, project_id)

    async def _download_to_node(self, cid: Cid, max_bytes: int) -> int | Retry:
        """Have our IPFS node download a file, and return its size. No memory is reserved during a slow download.

        Returns 0 if the file is invalid, and the error if no node has it. Both failures are raised later, in the order
        that decides whether the owner or the contributor is at fault.
        """
        try:
            return await self._artefacts.prepare(cid, max_bytes=max_bytes)
        except Invalid:
            return 0
        except Retry as error:
            if error.details.get("is_absent") is True:
                return error
            raise

    async def _call_evaluator(self, evaluate: Evaluate, request: EvaluateRequest) -> EvaluateResult:
        """Call the evaluator service, retrying while it is busy. The artefacts stay in memory between retries."""
        while True:
            try:
                return await evaluate(request)
            except Retry as error:
                if error.reason is not Reason.EVALUATOR_BUSY:
                    raise
                seconds = error.details.get("retry_after_seconds", self._busy_seconds)
            # Jitter. If all rejected tasks retried at once, few would get a slot and the evaluator would idle in
            # between.
            await asyncio.sleep(float(str(seconds)) * (0.5 + self._draw()))


@dataclass(frozen=True)
class _TaskFiles:
    """What is known about a task's files before they are loaded: their sizes, download errors and size limits.

    `base_cid` identifies the base model and `data_cid` the data set, if the task has them. `sealed` has the
    sealed models by their field in a request. `baseline_cid` is set if a win would get the cumulative reward.
    """

    base_cid: Cid | None = None
    data_cid: Cid | None = None
    sizes: Mapping[Cid, int | Retry] = field(default_factory=dict)
    max_bytes: int = MAX_PARAMETERS_BYTES  # for plain weights
    max_base_bytes: int = MAX_DATA_BYTES
    max_data_bytes: int = MAX_DATA_BYTES
    is_reproducible: bool = False
    sealed: Mapping[str, SealedFile] = field(default_factory=dict)
    baseline_cid: Cid | None = None

    @property
    def named_cids(self) -> tuple[Cid, ...]:
        return tuple(filter(None, (self.base_cid, self.data_cid)))

    def get_size(self, cid: Cid) -> int:
        """Return a file's size, or 0 if it is missing or invalid."""
        return size if isinstance(size := self.sizes.get(cid), int) else 0

    def list_large(self, task: Task) -> dict[str, Cid]:
        """Return the files that are worth caching, by their field in a request.

        A missing or oversized file is left out, so that a task's result never depends on what a cache holds.
        """
        fields = {
            "base": (self.base_cid, self.max_base_bytes),
            "data": (self.data_cid, self.max_data_bytes),
            "champion": (task.input.champion_cid, _get_weights_limit("champion", self.max_bytes, self.sealed)),
            "challenger": (task.input.challenger_cid, _get_weights_limit("challenger", self.max_bytes, self.sealed)),
        }
        return {
            name: cid
            for name, (cid, limit) in fields.items()
            if cid and MIN_CACHED_BYTES <= self.get_size(cid) <= limit
        }

    def list_limits(self, task: Task) -> dict[Cid, int]:
        """Return the size limit of each weights file, base model and data set."""
        weights = _list_weights_limits(task, self.max_bytes, self.sealed)
        named = (
            (self.base_cid, self.max_base_bytes),
            (self.data_cid, self.max_data_bytes),
            (self.baseline_cid, self.max_bytes),
        )
        return weights | {cid: limit for cid, limit in named if cid is not None}


def _get_weights_limit(name: str, max_bytes: int, sealed: Container[str]) -> int:
    return max_bytes + MAX_OVERHEAD_BYTES if name in sealed else max_bytes


def _list_weights_limits(task: Task, max_bytes: int, sealed: Container[str]) -> dict[Cid, int]:
    """Return the size limits of a task's weights files. If both are one file, the champion's limit applies."""
    return {
        task.input.challenger_cid: _get_weights_limit("challenger", max_bytes, sealed),
        task.input.champion_cid: _get_weights_limit("champion", max_bytes, sealed),
    }


def _find_data_cid(evaluator: bytes, digest: bytes) -> Cid | None:
    """Return the CID of the data set on which a task is evaluated, or None if it has none.

    A non-empty `digest` is the hash of test data that was chosen on chain, and overrides the evaluator file's data set.
    """
    if digest and find_holdout(evaluator):
        return find_test_set_cid(evaluator, digest)
    return choose_data(find_named_cid(evaluator), digest)


def _read_architecture_limits(architecture: bytes) -> tuple[int, int, int, bool]:
    """Return an architecture's size limits for weights, base and test set, and whether its engine is bit-exact."""
    try:
        parsed = parse_any_architecture(architecture)
    except Invalid:  # the evaluator service reports the reason
        return MAX_PARAMETERS_BYTES, MAX_DATA_BYTES, MAX_DATA_BYTES, False
    model_limits = compute_max_parameters_bytes(parsed), compute_max_base_bytes(parsed)
    return *model_limits, compute_max_test_set_bytes(parsed), parsed.is_bit_exact


class _EarlyResult(Exception):  # noqa: N818  (an early result, no error)
    """Exception that ends an evaluation early, with a result that is known without the evaluator service."""

    def __init__(self, result: EvaluateResult) -> None:
        self.result = result


async def _blame_owner[T](work: Awaitable[T]) -> T:
    try:
        return await work
    except Invalid as error:
        raise _EarlyResult(EvaluateResult(Code.EVALUATOR_FAILED, error.reason, (), ())) from error


async def _blame_contributor[T](work: Awaitable[T], gives_up: bool) -> T:
    try:
        return await work
    except Invalid as error:
        raise _EarlyResult(EvaluateResult(Code.INVALID, error.reason, (), ())) from error
    except Retry as error:
        # The file is absent only if every endpoint said so. Our own outage is not the contributor's fault.
        if error.details.get("is_absent") is not True:
            raise
        if gives_up:
            raise _EarlyResult(unavailable_result()) from error
        raise ChallengerAbsent(error.reason, error.message, **error.details) from error
