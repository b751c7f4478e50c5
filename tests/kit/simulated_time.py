"""An asyncio event loop with simulated time, which jumps to the next timer whenever it is idle.

Waiting for blocks, polls and retries takes no real time, and timeouts do not depend on the machine's load. Work
submitted to an executor runs inline.

Time only advances when no task is ready to run, so every requested sleep has set its timer by then. All work that is
possible at one instant finishes before the next instant. For example, a restarted service catches up in zero time,
which makes runs with and without a crash comparable.

Runs are deterministic, step by step. Tasks and futures hash by creation order instead of by memory address, because
code that cancels or wakes a set of them follows the set's iteration order.
"""

import asyncio
import selectors
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor, Future
from itertools import count
from math import ulp
from typing import Any, ParamSpec, TypeVar, TypeVarTuple

P = ParamSpec("P")
T = TypeVar("T")
Ts = TypeVarTuple("Ts")

START_S = 1_000_000.0  # arbitrary, but large enough not to be mistaken for a duration


class InlineExecutor(Executor):
    """Runs work at once, in the calling thread, so that the order of events does not depend on threads."""

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        try:
            future.set_result(fn(*args, **kwargs))
        except Exception as error:  # noqa: BLE001  # as in every executor: the future carries the error
            future.set_exception(error)
        return future


class _SimulatedSelector(selectors.DefaultSelector):
    """Moves the clock forward where a real selector would wait."""

    def __init__(self) -> None:
        super().__init__()
        self.now_s = START_S

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        events = super().select(0)
        if events or (timeout is not None and timeout <= 0):
            return events
        if timeout is None:
            raise RuntimeError("every task waits and no timer is set: nothing will ever happen again")
        self.now_s += timeout
        return []


class _NumberedFuture(asyncio.Future[Any]):
    def __init__(self, number: int, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(loop=loop)
        self._number = number

    def __hash__(self) -> int:
        return self._number


class _NumberedTask(asyncio.Task[Any]):
    def __init__(self, number: int, work: Coroutine[Any, Any, Any], **options: Any) -> None:
        self._number = number  # set first, because the base constructor hashes the task
        super().__init__(work, **options)

    def __hash__(self) -> int:
        return self._number


class SimulatedLoop(asyncio.SelectorEventLoop):
    """A deterministic event loop that runs in simulated time."""

    def __init__(self) -> None:
        self._simulated = _SimulatedSelector()
        self._numbers = count()
        super().__init__(self._simulated)
        self._inline = InlineExecutor()
        self.set_task_factory(
            lambda loop, work, **options: _NumberedTask(next(self._numbers), work, loop=loop, **options)
        )

    def create_future(self) -> asyncio.Future[Any]:
        """See `asyncio.loop.create_future`."""
        return _NumberedFuture(next(self._numbers), self)

    def time(self) -> float:
        """Return simulated seconds."""
        # After half a year, adding a nanosecond no longer changes the time, and asyncio would never find a timer due.
        self._clock_resolution = max(self._clock_resolution, ulp(self._simulated.now_s))
        return self._simulated.now_s

    def run_in_executor(self, executor: Executor | None, func: Callable[[*Ts], T], *args: *Ts) -> asyncio.Future[T]:
        """Run `func` immediately in this thread, ignoring `executor`."""
        return asyncio.wrap_future(self._inline.submit(func, *args), loop=self)


def now_ms() -> int:
    """Return the running loop's time in milliseconds. Code that sleeps on this loop must use it as its clock."""
    return int(asyncio.get_running_loop().time() * 1_000)


def simulate[T](main: Coroutine[Any, Any, T]) -> T:
    """Run `main` in simulated time."""
    with asyncio.Runner(loop_factory=SimulatedLoop) as runner:
        return runner.run(main)
