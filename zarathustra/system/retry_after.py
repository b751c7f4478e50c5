"""Parses the HTTP headers `Retry-After` and `RateLimit`, in which a server says when to try again."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

MAX_RETRY_AFTER_SECONDS: Final = 3_600.0  # a bad header must not disable a server for days
_PARAMETER: Final = re.compile(r";\s*(\w+)\s*=\s*([0-9]+)")


def parse_retry_after(headers: Mapping[str, str]) -> float | None:
    """Return the seconds that a response asks us to wait, or None. A valid `Retry-After` outranks `RateLimit`."""
    text = headers.get("Retry-After", "").strip()
    if text.isdecimal():
        seconds = float(text)
    elif until := _parse_date(text):
        now = _parse_date(headers.get("Date", "")) or datetime.now(UTC)  # the server's clock may differ from ours
        seconds = max((until - now).total_seconds(), 0.0)
    elif resets := _list_reset_seconds(headers.get("RateLimit", "")):
        seconds = max(resets)
    else:
        return None
    return min(seconds, MAX_RETRY_AFTER_SECONDS)


def _list_reset_seconds(header: str) -> list[float]:
    """Return the time until each exhausted quota resets. Hugging Face sends this IETF header as `"api";r=0;t=55`.

    Servers send it with every response, so a quota with remaining requests (`r`) is no reason to wait.
    """
    quotas = [{name: float(value) for name, value in _PARAMETER.findall(item)} for item in header.split(",")]
    return [quota["t"] for quota in quotas if quota.get("r") == 0 and "t" in quota]


def _parse_date(text: str) -> datetime | None:
    try:
        date = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    return date.replace(tzinfo=date.tzinfo or UTC)  # HTTP's oldest date format has no time zone
