"""Progress of uploads and downloads. The library reports it, and the command line draws it."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(eq=False)
class Transfer:
    """One file on its way, with its `total` and `done` bytes."""

    label: str
    total: int
    done: int = 0
    is_over: bool = False

    def update(self, done: int, *, total: int | None = None) -> None:
        """Report the bytes that have arrived so far, and the file's size if that was unknown."""
        self.done, self.total = done, self.total if total is None else total
        if listener := _LISTENER.get():
            listener(self)


_LISTENER = ContextVar[Callable[[Transfer], None] | None]("transfer_listener", default=None)


@contextmanager
def track_transfer(label: str, total: int = 0) -> Iterator[Transfer]:
    """Yield a transfer to report progress on. It ends with the block."""
    transfer = Transfer(label, total)
    try:
        yield transfer
    finally:
        transfer.is_over = True
        transfer.update(transfer.done)


@contextmanager
def watch_transfers(listener: Callable[[Transfer], None]) -> Iterator[None]:
    """Call `listener` whenever a transfer that starts within the block advances or ends."""
    token = _LISTENER.set(listener)
    try:
        yield
    finally:
        _LISTENER.reset(token)
