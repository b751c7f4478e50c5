"""Formats block timestamps and periods for display."""

from datetime import UTC, datetime
from typing import Final

LAST_SECOND: Final = 253_402_300_799  # of the year 9999; a contract can hold later times than `datetime`
UNITS: Final = (("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1))


def format_date(seconds: int) -> str:
    """Format Unix seconds as `2027-02-01 00:00 UTC`, with the seconds unless they are zero."""
    moment = datetime.fromtimestamp(min(seconds, LAST_SECOND), UTC)
    return moment.strftime("%Y-%m-%d %H:%M:%S UTC" if moment.second else "%Y-%m-%d %H:%M UTC")


def format_duration(seconds: int) -> str:
    """Format a period in the largest unit that divides it, such as "7 days" or "90 seconds"."""
    name, length = next((name, length) for name, length in UNITS if seconds % length == 0)
    return f"{seconds // length:,} {name}{'' if seconds == length else 's'}"


def format_blocks(blocks: int, block_seconds: float) -> str:
    """Format a number of blocks with the time that they take, such as "7,200 blocks (about 8 hours)"."""
    if blocks == 0:
        return "0 blocks"
    seconds = max(1, blocks * block_seconds)
    unit = next((length for _, length in UNITS if seconds >= 3 * length), 1)  # so rounding errs by at most a sixth
    return f"{blocks:,} block{'' if blocks == 1 else 's'} (about {format_duration(round(seconds / unit) * unit)})"
