"""Warnings for the person at the keyboard. Commands print them as text, and other programs get them in their log."""

import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.status_line import clear_status_line

_PRINTER: Final = ContextVar[Callable[[str], None] | None]("warning_printer", default=None)


@contextmanager
def print_warnings(printer: Callable[[str], None]) -> Iterator[None]:
    token = _PRINTER.set(printer)
    try:
        yield
    finally:
        _PRINTER.reset(token)


@contextmanager
def shorten_python_warnings() -> Iterator[None]:
    """Print the text of each `warnings.warn` without its file name and its line of source code."""

    def format_warning(message: Warning | str, *_place: object, **_source: object) -> str:
        return f"warning: {message}\n"

    original, warnings.formatwarning = warnings.formatwarning, format_warning
    try:
        yield
    finally:
        warnings.formatwarning = original


def warn_user(text: str) -> None:
    """Show a sentence to the user. Code that only clients run calls this instead of logging a record with fields."""
    clear_status_line()
    report = _PRINTER.get() or get_logger().warning
    report(text)
