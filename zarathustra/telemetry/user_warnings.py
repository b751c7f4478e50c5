"""Warnings for the person at the keyboard. Commands print them as text, and other programs get them in their log."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from zarathustra.telemetry.log import get_logger

_PRINTER: Final = ContextVar[Callable[[str], None] | None]("warning_printer", default=None)


@contextmanager
def print_warnings(printer: Callable[[str], None]) -> Iterator[None]:
    token = _PRINTER.set(printer)
    try:
        yield
    finally:
        _PRINTER.reset(token)


def warn_user(text: str) -> None:
    report = _PRINTER.get() or get_logger().warning
    report(text)
