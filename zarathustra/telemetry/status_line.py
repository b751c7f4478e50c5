"""Progress of long computations on standard error, for the command line and the Python API alike.

A terminal gets one line that is updated. A file, a pipe or a notebook gets a plain line every few seconds. The library
reports its steps and rounds from anywhere, and those calls do nothing outside `reporting_progress`.
"""

import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Final, TextIO

WIDTH: Final = 79  # a longer line would wrap, and could not be overwritten
REDRAW_SECONDS: Final = 0.25
PLAIN_SECONDS: Final = 5.0
PLAIN_SHARE: Final = 0.1  # of the elapsed time; so an hour's work prints dozens of plain lines instead of hundreds


class StatusLine:
    """The current step of a computation, and its detail, such as the round."""

    def __init__(self, stream: TextIO, step: str, now: Callable[[], float] = time.monotonic) -> None:
        self._stream = stream
        self._now = now
        self._started = now()
        self._next_plain_line = self._started
        self._has_shown_detail = False
        self._step, self._detail = step, ""
        self._passes = 0

    @property
    def step(self) -> str:
        return self._step

    def set_step(self, step: str) -> None:
        self._step, self._detail = step, ""
        self._passes = 0

    def set_rounds(self, done: int, total: int) -> None:
        """Show the round, and the pass if the step has started its count again, as for a second model."""
        if done == 1:
            self._passes += 1
        rounds = f"round {done} of {total}"
        self.set_detail(f"pass {self._passes}, {rounds}" if self._passes > 1 else rounds)

    def set_detail(self, detail: str) -> None:
        self._detail = detail
        if detail and not self._has_shown_detail:  # the first one need not wait
            self._has_shown_detail, self._next_plain_line = True, self._started
            self.draw()

    def draw(self) -> None:
        now = self._now()
        elapsed = now - self._started
        text = f"{self._step}: {self._detail}" if self._detail else self._step
        with suppress(OSError, ValueError):  # a closed stream must not stop the work
            if self._stream.isatty():
                overwrite_line(self._stream, f"{text} ({elapsed:.0f} s)")
            elif now >= self._next_plain_line:
                self._next_plain_line = now + max(PLAIN_SECONDS, PLAIN_SHARE * elapsed)
                self._stream.write(f"{text} ({elapsed:.0f} s)\n")
                self._stream.flush()

    def clear(self) -> None:
        with suppress(OSError, ValueError):
            overwrite_line(self._stream, "")


_ACTIVE: Final = ContextVar[StatusLine | None]("status_line", default=None)


def overwrite_line(stream: TextIO, text: str) -> None:
    """Replace the current line of a terminal. Any other stream gets nothing."""
    if stream.isatty():
        stream.write(f"\r\x1b[K{text[:WIDTH]}")
        stream.flush()


@contextmanager
def reporting_progress(step: str) -> Iterator[None]:
    """Show the progress of a block, which starts with `step`. A nested block continues the outer one's line.

    A thread draws the line, so that it goes on while a step reports nothing.
    """
    if _ACTIVE.get() is not None or sys.stderr is None:
        report_step(step)
        yield
        return
    line, is_over = StatusLine(sys.stderr, step), threading.Event()

    def redraw() -> None:
        while not is_over.wait(REDRAW_SECONDS):
            line.draw()

    line.draw()
    thread = threading.Thread(target=redraw, name="status line", daemon=True)
    thread.start()
    token = _ACTIVE.set(line)
    try:
        yield
    finally:
        _ACTIVE.reset(token)
        is_over.set()
        thread.join()
        line.clear()


@contextmanager
def reporting_substep(step: str) -> Iterator[None]:
    """Like `reporting_progress`, but an outer block gets its own step back afterwards."""
    outer_step = line.step if (line := _ACTIVE.get()) else ""
    with reporting_progress(step):
        yield
    report_step(outer_step)


def report_step(step: str) -> None:
    """Name the step that begins, such as "converting the module"."""
    if line := _ACTIVE.get():
        line.set_step(step)


def report_rounds(done: int, total: int) -> None:
    """Report that the current step has finished `done` of its `total` rounds."""
    if line := _ACTIVE.get():
        line.set_rounds(done, total)


def show_detail(text: str) -> None:
    """Add a text to the current step. Outside `reporting_progress`, show it alone, and only on a terminal."""
    if line := _ACTIVE.get():
        line.set_detail(text)
    else:
        overwrite_line(sys.stderr, text)


def clear_status_line() -> None:
    """Erase the line from a terminal, so that a message can take its place."""
    if line := _ACTIVE.get():
        line.clear()
