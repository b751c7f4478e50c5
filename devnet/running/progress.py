"""Progress output: a spinner on a terminal, and plain lines elsewhere. Each finished step prints its duration."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from rich.console import Console
from rich.table import Table


@dataclass
class Progress:
    """Prints the steps of a run, and records their durations for the summary."""

    console: Console
    seconds: dict[str, float] = field(default_factory=dict)
    _started: float = field(default_factory=time.monotonic)
    _running: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._status = self.console.status("starting")  # the spinner; draws nothing without a terminal

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Show `name` while the step runs. Steps may run at the same time."""
        started = time.monotonic()
        self._show_spinner(*self._running, name)
        if not self.console.is_terminal:
            self._print_status(f"  {name} …")
        try:
            yield
        except BaseException:
            self._print_status(f"[red]✘ {name}[/]")
            raise
        finally:
            self._show_spinner(*(running for running in self._running if running != name))
        self.seconds[name] = time.monotonic() - started
        self._print_status(f"[green]✔[/] {name} [dim]({self.seconds[name]:.1f} s)[/]")

    def say(self, text: str) -> None:
        """Print a message without wrapping it, so that commands in it can be copied."""
        self.console.print(f"{self._elapsed}   {text}", highlight=False, soft_wrap=True)

    def _print_status(self, text: str) -> None:
        """Print a step's status line, wrapped to the terminal's width."""
        line = Table.grid(padding=(0, 1))
        line.add_row(self._elapsed, text)
        self.console.print(line, highlight=False)

    @property
    def _elapsed(self) -> str:
        return f"[dim]{time.monotonic() - self._started:6.1f} s[/]"

    def _show_spinner(self, *running: str) -> None:
        """Show the spinner with the names of the steps that run now."""
        self._running = list(running)
        if not running:
            self._status.stop()
        else:
            self._status.update(" · ".join(running))
            self._status.start()
