"""The terminal's progress bar for uploads and downloads."""

import time
from collections.abc import Callable
from datetime import timedelta
from typing import Final

from zarathustra.cli.output import ignore_output_errors
from zarathustra.telemetry.progress import Transfer
from zarathustra.telemetry.status_line import show_detail

REDRAW_SECONDS: Final = 0.5  # also the delay before the first drawing, so that quick transfers show nothing
CELLS: Final = 20


class ProgressBar:
    """A listener for `watch_transfers` that draws all running transfers as one bar."""

    def __init__(self, show: Callable[[str], None] = show_detail, now: Callable[[], float] = time.monotonic) -> None:
        self._show = show
        self._now = now
        self._starts: dict[Transfer, tuple[float, int]] = {}  # the time and bytes of each one's first report
        self._next_drawing = 0.0
        self._line = ""

    def __call__(self, transfer: Transfer) -> None:
        now = self._now()
        if not self._starts:
            self._next_drawing = now + REDRAW_SECONDS
        self._starts.setdefault(transfer, (now, transfer.done))
        if transfer.is_over:
            del self._starts[transfer]
            self._draw("")
        elif now >= self._next_drawing and transfer.total:
            self._next_drawing = now + REDRAW_SECONDS
            self._draw(self._format(transfer.label, now))

    def _format(self, label: str, now: float) -> str:
        done, total = sum(one.done for one in self._starts), sum(one.total for one in self._starts)
        rate = sum((one.done - first) / (now - since) for one, (since, first) in self._starts.items() if now > since)
        line = f"{label} [{'#' * (CELLS * done // total):-<{CELLS}}] {done / 1e6:.1f} of {total / 1e6:.1f} MB"
        return f"{line}, {timedelta(seconds=round((total - done) / rate))} left" if rate > 0 else line

    def _draw(self, line: str) -> None:
        if line != self._line:
            self._line = line
            with ignore_output_errors():  # a closed terminal must not stop the upload that a bond depends on
                self._show(line)
