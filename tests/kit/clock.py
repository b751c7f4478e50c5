"""A fake clock that the test advances manually."""

import asyncio
from collections.abc import Coroutine
from typing import Any, Final

START_MS: Final = 1_700_000_000_000  # arbitrary, but large enough not to be mistaken for a duration


class FakeClock:
    """A clock in milliseconds since the epoch. Time passes, and sleeps end, only when `advance` is called.

    A sleep is timed from the call to `sleep`, not from when it is first awaited. The code under test may pass the sleep
    to a new asyncio task, and the test may call `advance` before that task starts. A sleep timed from the start of the
    task would then never end.
    """

    def __init__(self, time_ms: int = START_MS) -> None:
        self._time_ms = time_ms
        self._sleepers: list[tuple[int, asyncio.Event]] = []

    def now_ms(self) -> int:
        return self._time_ms

    def sleep(self, seconds: float) -> Coroutine[Any, Any, None]:
        """Return a coroutine that ends once `seconds` have passed since this call.

        This is deliberately not `async def`, whose body would only start when the coroutine is first awaited.
        """
        waking = asyncio.Event()
        self._sleepers.append((self._time_ms + round(seconds * 1_000), waking))
        self._wake_due()
        return _wait_for(waking)

    def advance(self, milliseconds: int) -> None:
        """Advance the clock and wake all sleeps that are due, earliest first."""
        self._time_ms += milliseconds
        self._wake_due()

    def _wake_due(self) -> None:
        due = [sleeper for sleeper in self._sleepers if sleeper[0] <= self._time_ms]
        self._sleepers = [sleeper for sleeper in self._sleepers if sleeper[0] > self._time_ms]
        for _, waking in sorted(due, key=lambda sleeper: sleeper[0]):
            waking.set()


async def _wait_for(waking: asyncio.Event) -> None:
    await waking.wait()
