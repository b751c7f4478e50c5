"""Runs a coroutine from synchronous code in a thread of its own, so that Ctrl-C stops it even while it computes."""

import asyncio
import ctypes
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from typing import Any, Final, ParamSpec, TypeVar

SIGNAL_SECONDS: Final = 0.2  # an endless wait can miss Ctrl-C, and always does on Windows

P = ParamSpec("P")
T = TypeVar("T")


def run_in_thread(work: Coroutine[Any, Any, T], *, interrupts_computation: bool = True) -> T:
    """Run a coroutine to its end, even if the caller's thread already runs an event loop, as a notebook's does.

    Ctrl-C cancels it. asyncio does that only at the next `await`, which may be minutes away while a module is traced or
    scored, so the running Python code is interrupted too. Code that pays turns `interrupts_computation` off, because
    its journals are written for cancellation at an `await`.
    """
    loop, workers = asyncio.new_event_loop(), _Workers()
    loop.set_default_executor(workers)
    task = loop.create_task(work)
    with ThreadPoolExecutor(max_workers=1) as threads:
        loop_thread = threads.submit(threading.get_ident).result()
        try:
            running = threads.submit(_run_to_end, loop, task)
            while not running.done():
                wait([running], SIGNAL_SECONDS)
            return running.result()
        except KeyboardInterrupt:
            if interrupts_computation and asyncio.current_task(loop) is not None:
                _raise_cancellation_in(loop_thread)
            with suppress(RuntimeError):  # the loop has just closed
                loop.call_soon_threadsafe(task.cancel)
            if interrupts_computation:
                workers.interrupt()
            raise


def _run_to_end(loop: asyncio.AbstractEventLoop, task: asyncio.Task[T]) -> T:
    try:
        return loop.run_until_complete(task)
    finally:
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.run_until_complete(loop.shutdown_default_executor())
        loop.close()


class _Workers(ThreadPoolExecutor):
    """The threads of `asyncio.to_thread`, which records those that are busy."""

    def __init__(self) -> None:
        super().__init__()
        self._busy: set[int] = set()

    def submit(self, job: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        def run_job() -> T:
            self._busy.add(threading.get_ident())
            try:
                return job(*args, **kwargs)
            finally:
                self._busy.discard(threading.get_ident())

        return super().submit(run_job)

    def interrupt(self) -> None:
        for thread in self._busy.copy():
            _raise_cancellation_in(thread)


def _raise_cancellation_in(thread: int) -> None:
    """Raise CancelledError in another thread, as soon as that runs Python code. Only the C API offers this."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(asyncio.CancelledError))
