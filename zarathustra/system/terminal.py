"""Asks a person at a terminal for confirmation, without blocking the event loop."""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress

Confirm = Callable[[str], Awaitable[bool]]


async def confirm_always(_question: str) -> bool:
    return True


async def confirm_if_interactive(question: str) -> bool:
    """Ask a yes-or-no question whose default is no. Return True without asking if nobody could answer."""
    if not _is_interactive():
        return True
    sys.stdout.write(f"{question} [y/N]: ")
    sys.stdout.flush()
    with suppress(NotImplementedError):  # on Windows, the read below blocks instead
        await _wait_for_input()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _is_interactive() -> bool:
    """Return whether input and output are a terminal. A background job does not count: reading would suspend it."""
    try:
        if not (sys.stdin.isatty() and sys.stdout.isatty() and os.isatty(sys.stdin.fileno())):
            return False
    except (AttributeError, ValueError):  # a stream is missing, closed or no real file
        return False
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except (AttributeError, OSError):  # there is no job control
        return True


async def _wait_for_input() -> None:
    """Wait for a line. A thread that read it could not be cancelled, and would swallow the next line after Ctrl-C."""
    loop, has_input = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sys.stdin, has_input.set)
    try:
        await has_input.wait()
    finally:
        loop.remove_reader(sys.stdin)
