"""Formats block timestamps for display."""

from datetime import UTC, datetime
from typing import Final

LAST_SECOND: Final = 253_402_300_799  # of the year 9999; a contract can hold later times than `datetime`


def format_date(seconds: int) -> str:
    """Format Unix seconds as `2027-02-01 00:00 UTC`, with the seconds unless they are zero."""
    moment = datetime.fromtimestamp(min(seconds, LAST_SECOND), UTC)
    return moment.strftime("%Y-%m-%d %H:%M:%S UTC" if moment.second else "%Y-%m-%d %H:%M UTC")
