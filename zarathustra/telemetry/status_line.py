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
MIN_SECONDS_LEFT: Final = 10  # a shorter wait needs no estimate


class StatusLine:
    """The current step of a computation, and its detail, such as the round."""

    def __init__(self, stream: TextIO, step: str, now: Callable[[], float] = time.monotonic) -> None:
        self._stream = stream
        self._now = now
        self._started = now()
        self._next_plain_line = self._started
        self._has_shown_detail = False
        self.set_step(step)

    @property
    def step(self) -> str:
        return self._step

    def set_step(self, step: str) -> None:
        self._step, self._detail = step, ""
        self._passes = self._last_pass = 0
        self._first_round_ended, self._round_seconds = self._started, 0.0

    def expect_passes(self, count: int) -> None:
        self._last_pass = self._passes + count

    def set_rounds(self, done: int, total: int) -> None:
        """Show the time left, the round, and the pass if the count has started again, as for a second model."""
        if done == 1:  # this round also loads the model, so its time says little about the others
            self._passes += 1
            self._first_round_ended = self._now()
        else:
            self._round_seconds = (self._now() - self._first_round_ended) / (done - 1)
        later_passes = max(0, self._last_pass - self._passes)
        seconds_left = self._round_seconds * (total - done + later_passes * total)
        parts = [_format_time_left(seconds_left)] if seconds_left >= MIN_SECONDS_LEFT else []
        if self._passes > 1:
            parts.append(f"pass {self._passes}")
        self.set_detail(", ".join([*parts, f"round {done} of {total}"]))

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


def _format_time_left(seconds: float) -> str:
    return f"about {round(seconds, -1):.0f} s left" if seconds < 115 else f"about {seconds / 60:.0f} min left"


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


def expect_passes(count: int) -> None:
    """Announce that the current step will count its rounds this many more times, which the time left then includes."""
    if line := _ACTIVE.get():
        line.expect_passes(count)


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
