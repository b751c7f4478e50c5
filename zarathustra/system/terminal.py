"""Asks a person at a terminal for confirmation, without blocking the event loop."""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable
from typing import Final

ANSWER_SECONDS: Final = 60
KEY_POLL_SECONDS: Final = 0.1

Confirm = Callable[[str], Awaitable[bool]]


async def confirm_always(_question: str) -> bool:
    return True


async def confirm_if_interactive(question: str) -> bool:
    """Ask a yes-or-no question. Return True for a yes, and if nobody can answer or nobody does in a minute.

    An unattended script in tmux or ssh has a terminal too, and must not hang.
    """
    if not _is_interactive():
        return True
    defaults = "Press Enter to stop. Without an answer, the command goes on after a minute."
    sys.stdout.write(f"{question} {defaults} [yes/no]: ")
    sys.stdout.flush()
    try:
        await asyncio.wait_for(_wait_for_input(), ANSWER_SECONDS)
    except TimeoutError:
        sys.stdout.write("\nThere was no answer, so the command goes on.\n")
        return True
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
    if sys.platform == "win32":  # its event loop cannot watch a console
        import msvcrt

        while not msvcrt.kbhit():
            await asyncio.sleep(KEY_POLL_SECONDS)
        return
    loop, has_input = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(sys.stdin, has_input.set)
    try:
        await has_input.wait()
    finally:
        loop.remove_reader(sys.stdin)
