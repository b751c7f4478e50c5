"""Parses the deadline of a competition."""

import re
from datetime import UTC, date, datetime, timedelta
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.dates import UNITS, format_date
from zarathustra.core.project import MAX_OPEN_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.sdk.projects.terms import DAYS_AFTER_DEADLINE, MAX_BLOCK_SECONDS

UNIT_SECONDS: Final = {"min": 60, "h": 3_600, "d": 86_400, "week": 7 * 86_400, **dict(UNITS)}
EXAMPLES: Final = "a date such as 2027-02-01, a time such as 2027-02-01T18:00+01:00, or a period such as 30d or 10min"

Deadline = str | date | timedelta


def parse_deadline(deadline: Deadline, *, now: float) -> int:
    """Return a deadline in Unix seconds. A period counts from `now`, and a time without an offset is in UTC.

    Raises Invalid(BAD_SETTING) if the deadline is malformed, has passed, or is later than the contracts allow.
    """
    seconds = int(_to_seconds(deadline, now))
    latest = int(now) + MAX_OPEN_BLOCKS * MAX_BLOCK_SECONDS - DAYS_AFTER_DEADLINE * 86_400
    if seconds <= now:
        raise Invalid(Reason.BAD_SETTING, f"{format_date(max(0, seconds))} has already passed")
    if seconds > latest:
        raise Invalid(Reason.BAD_SETTING, f"a project cannot stay open beyond a deadline of {format_date(latest)}")
    return seconds


def _to_seconds(deadline: Deadline, now: float) -> float:
    if isinstance(deadline, timedelta):
        return now + deadline.total_seconds()
    if not isinstance(deadline, str | date):
        raise Invalid(Reason.BAD_SETTING, f"{deadline!r} is not {EXAMPLES}")
    text = str(deadline).strip().removesuffix(" UTC")  # dates and times print in ISO 8601
    if period := re.fullmatch(rf"([0-9]{{1,9}}|[0-9]{{1,3}},[0-9]{{3}}) ?({'|'.join(UNIT_SECONDS)})s?", text):
        return now + int(period[1].replace(",", "")) * UNIT_SECONDS[period[2]]
    try:
        moment = datetime.fromisoformat(text)
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, f"{deadline!r} is not {EXAMPLES}") from error
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
