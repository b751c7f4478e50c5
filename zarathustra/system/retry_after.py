"""Parses the HTTP header `Retry-After`."""

from collections.abc import Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

MAX_RETRY_AFTER_SECONDS: Final = 3_600.0  # a bad header must not disable a server for days


def parse_retry_after(headers: Mapping[str, str]) -> float | None:
    """Return the seconds that a response asks us to wait, or None if it has no valid `Retry-After`."""
    text = headers.get("Retry-After", "").strip()
    if text.isdecimal():
        seconds = float(text)
    elif until := _parse_date(text):
        now = _parse_date(headers.get("Date", "")) or datetime.now(UTC)  # the server's clock may differ from ours
        seconds = max((until - now).total_seconds(), 0.0)
    else:
        return None
    return min(seconds, MAX_RETRY_AFTER_SECONDS)


def _parse_date(text: str) -> datetime | None:
    try:
        date = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    return date.replace(tzinfo=date.tzinfo or UTC)  # HTTP's oldest date format has no time zone
