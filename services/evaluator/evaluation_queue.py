"""The evaluator's request queue, with admission control and a result cache. Equal requests share one evaluation."""

import asyncio
import hashlib
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from services.evaluator.cached_files import CachedFiles
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import LASTING_REASONS, Reason
from zarathustra.core.types import Cid
from zarathustra.scoring.pool import GetPriority
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import (
    CACHEABLE_FIELDS,
    MAX_REQUEST_BYTES,
    MIN_CACHED_BYTES,
    EvaluateRequest,
    EvaluateResult,
    Priority,
    decode_request,
    encode_request_pieces,
    encode_result,
)

MAX_CACHED_RESULTS = 1024  # a few KiB each; retries and the operator's other service ask for the same result
MAX_ARRIVING = 64  # concurrent request bodies; further ones wait, so idle clients cause no rejections
# An evaluation outlives its last client by this fraction of its age. Clients time out after 30 minutes and ask again,
# and would otherwise restart a longer evaluation forever.
GRACE_FRACTION = 0.05


@dataclass
class Received:
    """A request body, and a hash of its content, which is the key for caching the result.

    The `input_hash` field in the request is not used as the key, because the caller could forge it.
    """

    key: bytes
    body: bytearray

    @cached_property
    def request(self) -> EvaluateRequest:
        """The decoded request, which replaces the body in memory. Raises Invalid(UNPARSABLE)."""
        request = decode_request(self.body)
        self.body.clear()
        return request


Evaluate = Callable[[EvaluateRequest, GetPriority], Awaitable[EvaluateResult]]
Forward = Callable[[Received, Priority], Awaitable[bytes | None]]  # another replica's result, or None to evaluate here


@dataclass
class _RunningEvaluation:
    """A running evaluation, and the priorities of the clients that wait for it."""

    started: float
    task: asyncio.Task[bytes | Reason] = field(init=False)
    clients: list[Priority] = field(default_factory=list)
    expiry: asyncio.TimerHandle | None = None


class EvaluationQueue:
    """Admits a limited number of evaluation requests per priority, so that background work cannot block urgent work."""

    def __init__(
        self, evaluate: Evaluate, *, max_waiting: int, workers: int = 1, count_peers: Callable[[], int] = lambda: 0
    ) -> None:
        """Create the queue. `evaluate` is called at once for each new evaluation, and must schedule the workers."""
        self._evaluate = evaluate
        self._own_slots = max_waiting + workers
        self._count_peers = count_peers
        # Bounds memory: with the largest models, only one request can wait in addition to those that run.
        self._max_held_bytes = (workers + min(max_waiting, 1)) * MAX_REQUEST_BYTES
        self._pending = Counter[Priority]()
        self._arriving = asyncio.Semaphore(MAX_ARRIVING)
        self._held_bytes = 0
        self.files = CachedFiles()  # takes only the memory that requests leave free
        self._runs: dict[bytes, _RunningEvaluation] = {}
        self._results = BoundedDict[bytes, bytes | Reason](MAX_CACHED_RESULTS)

    @property
    def slots(self) -> int:
        """The requests per priority that a client may send at once. With fewer, some replicas would have no work."""
        return self._own_slots * (1 + self._count_peers())

    @property
    def pending(self) -> int:
        return self._pending.total()

    async def answer(
        self,
        body: AsyncIterator[bytes],
        priority: Priority = Priority.VOTE,
        *,
        forward: Forward | None = None,
        omitted: Mapping[str, Cid] | None = None,
    ) -> bytes:
        """Evaluate the request in `body` and return the encoded result. Raises Retry(EVALUATOR_BUSY) when full.

        A request takes a slot only once it has fully arrived. Until then it holds just the bytes received, so slow or
        idle clients cannot block others.

        If `omitted` is given, the request's large files are cached, and the fields that it names are filled from that
        cache. Raises Retry(NOT_FOUND) if one of them is not there.
        """
        self._require_slot(priority)
        cached = {name: self.files.get(cid) for name, cid in (omitted or {}).items()}
        async with self.receive(body, other_bytes=sum(map(len, cached.values()))) as received:
            self._require_slot(priority)
            self._pending[priority] += 1
            try:
                if cached or len(received.body) >= MIN_CACHED_BYTES:
                    received.request = _replace_files(received.request, cached)
                    received.key = await self._identify(received.request, omitted)
                end = await self._get_result(received, priority, forward)
            finally:
                self._pending[priority] -= 1
        if isinstance(end, Reason):
            raise Retry(end, "this machine could not finish the evaluation")
        return end

    async def _identify(self, request: EvaluateRequest, omitted: Mapping[str, Cid] | None) -> bytes:
        """Return a key that is the same whether a request's large files were sent or named. Cache them if wanted."""
        cids = dict(omitted or {})
        for name in CACHEABLE_FIELDS:
            content: bytes = getattr(request, name)
            if len(content) < MIN_CACHED_BYTES:
                continue
            if name not in cids:
                cids[name] = await asyncio.to_thread(compute_cid, content)
            if omitted is not None:
                self.files.add(cids[name], content)
                self.files.shrink(self._max_held_bytes - self._held_bytes)
        rest = encode_request_pieces(_replace_files(request, dict.fromkeys(cids, b"")))
        return hashlib.sha256(b"".join(rest)).digest() + repr(sorted(cids.items())).encode()

    @asynccontextmanager
    async def receive(self, body: AsyncIterator[bytes], *, other_bytes: int = 0) -> AsyncIterator[Received]:
        """Context manager that reads a request body, and counts it and `other_bytes` against the memory limit.

        Raises Invalid(OVERSIZE) or Retry(EVALUATOR_BUSY). Errors from reading `body` propagate.
        """
        self._reserve_bytes(other_bytes, so_far=0)
        held, digest, size = bytearray(), hashlib.sha256(), other_bytes
        try:
            async with self._arriving:
                async for piece in body:
                    self._reserve_bytes(len(piece), so_far=size)
                    size += len(piece)
                    held += piece
                    digest.update(piece)
            yield Received(digest.digest(), held)
        finally:
            self._held_bytes -= size

    def _reserve_bytes(self, size: int, *, so_far: int) -> None:
        if so_far + size > MAX_REQUEST_BYTES:
            raise Invalid(Reason.OVERSIZE, "request is too large", limit=MAX_REQUEST_BYTES)
        if self._held_bytes + size > self._max_held_bytes:
            raise Retry(Reason.EVALUATOR_BUSY, "the memory for requests is used up", held=self._held_bytes)
        self._held_bytes += size
        self.files.shrink(self._max_held_bytes - self._held_bytes)

    def _require_slot(self, priority: Priority) -> None:
        if self._pending[priority] >= self.slots:
            raise Retry(Reason.EVALUATOR_BUSY, "the queue is full", pending=self._pending[priority])

    async def _get_result(self, received: Received, priority: Priority, forward: Forward | None) -> bytes | Reason:
        """Return an evaluation's result, or the reason why this machine could not finish it. Both are cached."""
        key = received.key
        is_new = key not in self._results and key not in self._runs
        if is_new and forward is not None and (result := await forward(received, priority)) is not None:
            return result
        if key in self._results:
            self._results.move_to_end(key)
            return self._results[key]
        if key not in self._runs:
            run = _RunningEvaluation(asyncio.get_running_loop().time())
            run.task = asyncio.create_task(self._run(key, received.request, run))
            self._runs[key] = run
        received.body.clear()
        return await self._wait_for(key, priority)

    async def _wait_for(self, key: bytes, priority: Priority) -> bytes | Reason:
        """Wait for a shared evaluation. It is cancelled after a grace period once its last client has left."""
        run, loop = self._runs[key], asyncio.get_running_loop()
        if run.expiry is not None:
            run.expiry.cancel()
        run.clients.append(priority)
        try:
            return await asyncio.shield(run.task)
        finally:
            run.clients.remove(priority)
            if not run.clients and not run.task.done():
                run.expiry = loop.call_later(GRACE_FRACTION * (loop.time() - run.started), self._cancel, key, run)

    def _cancel(self, key: bytes, run: _RunningEvaluation) -> None:
        self._forget_evaluation(key, run)  # at once: a new client must not join a run that is winding down
        run.task.cancel()

    def _forget_evaluation(self, key: bytes, run: _RunningEvaluation) -> None:
        if self._runs.get(key) is run:
            del self._runs[key]

    async def _run(self, key: bytes, request: EvaluateRequest, run: _RunningEvaluation) -> bytes | Reason:
        end: bytes | Reason
        try:
            end = encode_result(await self._evaluate(request, lambda: min(run.clients, default=Priority.LOW)))
        except Retry as error:
            if error.reason not in LASTING_REASONS:
                raise
            end = error.reason
        finally:
            self._forget_evaluation(key, run)
        self._results[key] = end
        return end


def _replace_files(request: EvaluateRequest, files: Mapping[str, Any]) -> EvaluateRequest:
    return replace(request, **files)
