"""Helpers for running CPU-bound work on several cores."""

import os
from collections.abc import Callable
from concurrent.futures import Future
from threading import Thread


def count_cores() -> int:
    """Return the number of cores that this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def run_in_background[T](work: Callable[[], T]) -> Future[T]:
    """Call a function in a daemon thread. An executor's thread would delay the exit after Ctrl-C until it returns."""
    future = Future[T]()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:  # noqa: BLE001  `future.result()` raises it
            future.set_exception(error)

    Thread(target=run, daemon=True).start()
    return future
