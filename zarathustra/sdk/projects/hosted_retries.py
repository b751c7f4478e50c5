"""Retry policy for the server of hosted rows: it waits for rate limits, and gives up on a stalled transfer."""

from asyncio import sleep
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from math import ceil
from typing import Final, TypeVar

from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.user_warnings import warn_user

T = TypeVar("T")

MIN_BYTES: Final = 64 << 10  # in each stall period; otherwise a host could hold a command by sending single bytes
# These limits apply to the tries since the last progress.
MAX_TRIES: Final = 7  # they span half a minute
MAX_THROTTLED_TRIES: Final = 9  # they outlast a limit per minute, even if the server sends no Retry-After
MAX_STALLS: Final = 2
MAX_WAIT_SECONDS: Final = 900  # the longest window of common rate limits
ANNOUNCED_WAIT_SECONDS: Final = 5


class Throttled(Retry):
    """A server limits our requests. `seconds` is its Retry-After, or zero."""

    def __init__(self, seconds: float, **details: object) -> None:
        super().__init__(Reason.UNAVAILABLE, "the server of the training rows limits requests", **details)
        self.seconds = seconds


@dataclass
class _Streak:
    """The failures since the last progress, which left the transfer at `size` bytes."""

    size: int
    started_at: float
    tries: int = 0
    seconds_trying: float = 0
    seconds_asked: float = 0


@dataclass(frozen=True)
class RetryPolicy:
    """Repeats a request after temporary failures, for as long as its transfer advances at the minimum speed."""

    backoff: Backoff
    stall_seconds: float

    async def run(self, attempt: Callable[[], Awaitable[T]], get_size: Callable[[], int] = lambda: 0) -> T:
        """Return the result of the first attempt that succeeds, or raise the last Retry."""
        streak = _Streak(get_size(), get_time())
        while True:
            tried_at = get_time()
            try:
                return await attempt()
            except Retry as error:
                if self._has_advanced(streak, get_size()):
                    streak = _Streak(get_size(), get_time())
                else:
                    streak.tries += 1
                    streak.seconds_trying += get_time() - tried_at
                delay = self._choose_delay(streak, error)
            await sleep(delay)

    def _has_advanced(self, streak: _Streak, size: int) -> bool:
        # A connection that is cut every second needs less for each try than one that lasts a whole stall period.
        share_of_period = min(1, (get_time() - streak.started_at) / self.stall_seconds)
        return size - streak.size >= max(1, share_of_period * MIN_BYTES)

    def _choose_delay(self, streak: _Streak, error: Retry) -> float:
        """Return the seconds until the next try. Raises the error if there is to be none."""
        max_tries = MAX_THROTTLED_TRIES if isinstance(error, Throttled) else MAX_TRIES
        if streak.tries >= max_tries or streak.seconds_trying >= MAX_STALLS * self.stall_seconds:
            raise error
        delay = self.backoff.compute_delay(streak.tries)
        if not isinstance(error, Throttled):
            return delay
        streak.seconds_asked += error.seconds
        if streak.seconds_asked > MAX_WAIT_SECONDS:
            why = f"{error.message}, and asks to wait for at least {ceil(error.seconds):,} more seconds"
            raise Retry(error.reason, why, **error.details) from error
        delay = max(delay, error.seconds)
        if delay >= ANNOUNCED_WAIT_SECONDS:
            warn_user(f"The server of the training rows limits requests. Trying again in {ceil(delay)} seconds.")
        return delay
