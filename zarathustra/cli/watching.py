"""Poll on-chain state and print a line for each change. A terminal also shows the elapsed time."""

import time
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Final

import click

from zarathustra.cli.output import show_progress
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.polling import poll

__all__ = ["follow", "show_progress"]

MAX_FAILURES: Final = 30  # consecutive failures; enough for a node to restart


async def follow[T](
    fetch: Callable[[], Awaitable[T]],
    *,
    describe: Callable[[T], str],
    is_done: Callable[[T], bool],
    seconds: float | None,
    as_json: bool,
) -> T:
    """Poll `fetch` until `is_done`, and return the last value. Each change is printed, unless `as_json` is set.

    Raises Retry(STILL_RUNNING) after `seconds`, and re-raises the error of `fetch` after MAX_FAILURES failures in a
    row.
    """
    started, shown, failures = time.monotonic(), "", 0
    answers = poll(fetch)
    while True:
        answer = await anext(answers)
        if isinstance(answer, Retry):
            failures += 1
            if failures >= MAX_FAILURES:
                raise answer
        else:
            failures = 0
            if describe(answer) != shown:
                shown = describe(answer)
                _print(shown, as_json=as_json)
            if is_done(answer):
                return answer
        elapsed = time.monotonic() - started
        if seconds is not None and elapsed >= seconds:
            show_progress("")
            raise Retry(Reason.STILL_RUNNING, f"waited {elapsed:.0f} s", last=shown)
        show_progress("" if as_json else f"{shown}  {elapsed:.0f} s")


def _print(line: str, *, as_json: bool) -> None:
    show_progress("")
    if not as_json:
        click.echo(f"{datetime.now(UTC):%H:%M:%S} UTC  {line}")
