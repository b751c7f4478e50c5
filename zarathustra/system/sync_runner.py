"""Runs a coroutine from synchronous code, in the caller's thread, where Python delivers Ctrl-C.

Each call has an event loop of its own, so no connection outlives it.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def run_interruptibly[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that pays nothing. Ctrl-C raises KeyboardInterrupt at once, as in any synchronous function.

    `asyncio.run` would only cancel it at its next `await`, which may be minutes away while a module is traced.
    """
    with _open_runner() as runner:
        loop = runner.get_loop()
        loop.set_default_executor(_DaemonThreads())
        return loop.run_until_complete(work)


def run_cancellably[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that may pay. Ctrl-C cancels it at an `await`, which is what payment journals are written for."""
    with _open_runner() as runner:
        return runner.run(work)


@contextmanager
def _open_runner() -> Iterator[asyncio.Runner]:
    with _pause_running_loop(), asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        yield runner


@contextmanager
def _pause_running_loop() -> Iterator[None]:
    """Set aside the loop of a notebook, which any synchronous call blocks anyway, so that another loop can run.

    A second thread would not get Ctrl-C. asyncio exports these functions for implementers of loops and tasks.
    """
    loop = asyncio._get_running_loop()
    task = asyncio.current_task() if loop else None
    if loop and task:
        asyncio._leave_task(loop, task)
    asyncio._set_running_loop(None)
    try:
        yield
    finally:
        asyncio._set_running_loop(loop)
        if loop and task:
            asyncio._enter_task(loop, task)


class _DaemonThreads(ThreadPoolExecutor):
    """An executor for `asyncio.to_thread` that nothing waits for, neither after Ctrl-C nor when Python exits."""

    def submit(self, job: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()

        def run_job() -> None:
            try:
                future.set_result(job(*args, **kwargs))
            except BaseException as error:  # noqa: BLE001  (the caller gets it)
                future.set_exception(error)

        threading.Thread(target=run_job, daemon=True).start()
        return future
