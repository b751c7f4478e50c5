"""Decides when the chain must stop adding blocks: while the disk is full, or the clock is probably wrong."""

import shutil
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Outage
from zarathustra.core.reasons import Reason

MIN_FREE_BYTES: Final = 64 << 20  # geth exits at its first failed write, and then nobody could name the cause
HOUR: Final = 3_600
DAY: Final = 24 * HOUR
MAX_JUMP_SECONDS: Final = HOUR // 2  # a wrong time zone is further off


def validate_disk(folder: Path) -> None:
    """Raise Outage(STORE_FULL) if the disk has no room for more blocks."""
    if shutil.disk_usage(folder).free < MIN_FREE_BYTES:
        raise build_outage(Reason.STORE_FULL, "the server's disk is full", "free some space")


def build_outage(reason: Reason, cause: str, remedy: str) -> Outage:
    return Outage(reason, f"the chain has stopped because {cause}. Its administrator must {remedy}")


def get_uptime() -> float:
    """Return the seconds since boot, including the time during which the machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class ClockGuard:
    """Detects a clock that is too far ahead. A single block with its time would end competitions for good."""

    def __init__(self, max_outage_days: int, get_uptime: Callable[[], float] = get_uptime) -> None:
        self._max_outage_days = max_outage_days
        self._get_uptime = get_uptime
        self._booted_at: float | None = None  # by the clock, so it moves only if somebody sets the clock

    def validate(self, now_s: int, gap_s: int) -> None:
        """Raise Outage(BAD_SETTING) unless a block may have the time `now_s`, which is `gap_s` after the latest."""
        if (days := gap_s // DAY) > self._max_outage_days:
            cause = f"the server's clock is {days} days ahead of the latest block"
            raise build_outage(Reason.BAD_SETTING, cause, "correct the clock, or raise MAX_OUTAGE_DAYS if it is right")
        booted_at = now_s - self._get_uptime()
        jump_s = 0 if self._booted_at is None else booted_at - self._booted_at
        if min(jump_s, gap_s) > MAX_JUMP_SECONDS:  # a slow clock may catch up with the chain
            cause = f"the server's clock has jumped forward by {jump_s / HOUR:,.1f} hours"
            raise build_outage(Reason.BAD_SETTING, cause, "correct the clock, or restart the chain if it is right")
        self._booted_at = booted_at
