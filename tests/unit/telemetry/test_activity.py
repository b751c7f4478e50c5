"""Tests for the status line of a long computation."""

import io
import re
from contextlib import redirect_stderr
from threading import Event

from zarathustra.telemetry.activity import show_activity


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def test_status_line_is_drawn_and_then_erased() -> None:
    drawn = Event()
    with redirect_stderr(Terminal()) as screen, show_activity(lambda: drawn.set() or "checking", delay=0):
        assert drawn.wait(60)
    assert re.fullmatch(r"(\rchecking \(\d+ s\))+\r {14,}\r", screen.getvalue())
