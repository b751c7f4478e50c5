"""A status line for a long computation, in a terminal or a notebook."""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

DELAY_SECONDS: Final = 3.0


@contextmanager
def show_activity(describe: Callable[[], str], *, delay: float = DELAY_SECONDS) -> Iterator[None]:
    """Show a description and the elapsed time on standard error once the block has run for a while, and erase it."""
    if not sys.stderr or not (sys.stderr.isatty() or "ipykernel" in sys.modules):
        yield
        return
    thread = threading.Thread(target=_draw, args=(describe, delay, done := threading.Event()), daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def _draw(describe: Callable[[], str], delay: float, done: threading.Event) -> None:
    start, line = time.monotonic(), ""
    while not done.wait(1 if line else delay):
        _write(line := f"{describe()} ({time.monotonic() - start:.0f} s)".ljust(len(line)))
    if line:
        _write(" " * len(line) + "\r")


def _write(line: str) -> None:
    with suppress(OSError):
        sys.stderr.write(f"\r{line}")
        sys.stderr.flush()
