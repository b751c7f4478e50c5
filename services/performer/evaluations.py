"""Keeps a task's evaluations running in the background, because the evaluator cancels a request that nobody awaits."""

import asyncio
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Self

from zarathustra.core.digests import input_hash
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.task import Task
from zarathustra.core.types import Seed
from zarathustra.operator.assessment import Assess, Assessment
from zarathustra.operator.priority import use_priority
from zarathustra.wire.evaluator import Priority


class Evaluations:
    """Async context manager that runs a task's evaluations in the background, and cancels them on exit.

    Each input is requested at most once per priority. The evaluator service merges equal requests, so a second request
    for the same input only raises the priority of the running evaluation.
    """

    def __init__(self, assess: Assess) -> None:
        self._assess = assess
        self._started: dict[tuple[bytes, Priority], asyncio.Task[Assessment | ZarathustraError]] = {}
        self.is_inexact = False  # the last result was not bit-exact, so honest operators may disagree on it

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for running in self._started.values():
            running.cancel()
        for end in await asyncio.gather(*self._started.values(), return_exceptions=True):
            if isinstance(end, Exception) and not isinstance(end, ZarathustraError):
                raise end  # a bug

    def start_early(self, task: Task, seed: Seed, slots: asyncio.Semaphore) -> None:
        """Start evaluating a task in the background before any result is proposed, at most once per input.

        Our validator then finds the result in the evaluator's cache when it has to vote.
        """
        wanted = input_hash(task.input_root, seed)
        if all(started != wanted for started, _ in self._started):
            self._start(task, seed, Priority.EARLY, slots)

    async def assess(self, task: Task, seed: Seed, priority: Priority) -> Assessment:
        """Evaluate a task and return the result. The evaluation keeps running if the caller is cancelled.

        Raises Retry if a file or the evaluator service is unavailable or this machine's limits are exceeded, and
        Invalid if the evaluator service rejects the request.
        """
        running = self._started.get((input_hash(task.input_root, seed), priority))
        if running is None or running.done() or running.cancelling():
            running = self._start(task, seed, priority, nullcontext())
        end = await asyncio.shield(running)
        if isinstance(end, ZarathustraError):
            raise end
        return end

    def _start(
        self, task: Task, seed: Seed, priority: Priority, slot: AbstractAsyncContextManager[None]
    ) -> asyncio.Task[Assessment | ZarathustraError]:
        wanted = input_hash(task.input_root, seed)
        for (started, _), running in self._started.items():
            if started != wanted:  # a reorg changed the input
                running.cancel()
        with use_priority(priority):
            running = self._started[wanted, priority] = asyncio.create_task(self._run(task, seed, slot))
        return running

    async def _run(
        self, task: Task, seed: Seed, slot: AbstractAsyncContextManager[None]
    ) -> Assessment | ZarathustraError:
        """Run the assessment. Expected errors are returned instead of raised, since nobody may await this task."""
        try:
            async with slot:
                assessment: Assessment = await self._assess(task, seed, gives_up_on_challenger=False)
        except ZarathustraError as error:
            return error
        self.is_inexact = not assessment.is_reproducible
        return assessment
