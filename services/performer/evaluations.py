"""The running evaluations of one task. They outlive an attempt, because the evaluator drops what nobody waits for."""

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
    """An async context manager that runs at most one assessment of each priority, and cancels them at its end.

    The evaluator computes equal requests once, so a second assessment only raises the priority of the first.
    """

    def __init__(self, assess: Assess) -> None:
        self._assess = assess
        self._started: dict[tuple[bytes, Priority], asyncio.Task[Assessment | ZarathustraError]] = {}
        self.is_inexact = False  # whether there was a result on which honest machines may differ

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for running in self._started.values():
            running.cancel()
        for end in await asyncio.gather(*self._started.values(), return_exceptions=True):
            if isinstance(end, Exception) and not isinstance(end, ZarathustraError):
                raise end  # a bug

    def start_early(self, task: Task, seed: Seed, slots: asyncio.Semaphore) -> None:
        """Evaluate in the background, once for an input. The evaluator's cache then answers our validator."""
        wanted = input_hash(task.input_root, seed)
        if all(started != wanted for started, _ in self._started):
            self._start(task, seed, Priority.EARLY, slots)

    async def assess(self, task: Task, seed: Seed, priority: Priority) -> Assessment:
        """Return an assessment; raises as `Assessor.assess`. It goes on if the caller is cancelled."""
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
            if started != wanted:  # a reorganisation changed the input
                running.cancel()
        with use_priority(priority):
            running = self._started[wanted, priority] = asyncio.create_task(self._run(task, seed, slot))
        return running

    async def _run(
        self, task: Task, seed: Seed, slot: AbstractAsyncContextManager[None]
    ) -> Assessment | ZarathustraError:
        """Return an expected error instead of raising it: nobody may be waiting."""
        try:
            async with slot:
                assessment: Assessment = await self._assess(task, seed, gives_up_on_challenger=False)
        except ZarathustraError as error:
            return error
        self.is_inexact = not assessment.is_exact
        return assessment
