"""A competition's dates: the next deadline, and a calendar file (iCalendar, RFC 5545) with all of them."""

import re
from collections.abc import Iterator
from datetime import datetime
from typing import Final, NamedTuple

from services.portal.projection.actions import RESUME
from services.portal.schemas import Competition, Project
from zarathustra.core.competition import Phase

LINE_BYTES: Final = 75
TIME_FORMAT: Final = "%Y%m%dT%H%M%SZ"


class Date(NamedTuple):
    """A date in a competition, the phase that it ends, and what has to be done by then."""

    label: str
    at: datetime
    phase: Phase
    advice: str


def list_dates(project: Project, competition: Competition) -> list[Date]:
    """Return the dates of a competition that are known so far, in order."""
    is_class = project.is_class
    is_awaited = competition.phase in (Phase.REGISTRATION.name, Phase.AWAITING_TEST_SET.name)
    release_from = competition.release_from if project.expects_release else None
    release_until = competition.release_until if is_awaited and not project.is_graded_by_host else None
    claim = f"Entrants: unless a relayer holds your entry, run `{RESUME}` and leave it running."
    claim = "See the leaderboard." if is_class else f"{claim} Only an entry that is claimed in time can win."
    release = "Host: release the test set by now, or the competition ends without a result."
    closes = "Submissions close" if is_class else "Registration closes"
    dates = (
        (closes, competition.deadline, Phase.REGISTRATION, "Register your entry by now."),
        ("Test set from", release_from, Phase.AWAITING_TEST_SET, claim),
        ("Test set due", release_until, Phase.AWAITING_TEST_SET, release),
        ("Ranking ends" if is_class else "Claims close", competition.claims_until, Phase.CLAIMS, claim),
        ("Turn ends", competition.turn_until, Phase.TURN, "The best claimant must reveal its entry by now."),
    )
    return [Date(label, at, phase, advice) for label, at, phase, advice in dates if at is not None]


def find_next_date(project: Project, competition: Competition, now: datetime | None) -> Date | None:
    """Return the next date of a competition's current phase, if it has one."""
    current = [date for date in list_dates(project, competition) if date.phase.name == competition.phase]
    return next((date for date in current if now is None or date.at > now), None)


def write_calendar(project: Project, competition: Competition, url: str) -> bytes:
    """Return an iCalendar file with a competition's dates, each with a reminder a day before. `url` is its page."""
    lines = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:-//Zarathustra//Portal//EN"]
    deadline, original = competition.deadline, competition.original_deadline
    revision = int((deadline - original).total_seconds()) if deadline and original else 0
    for date in list_dates(project, competition):
        summary = _escape(f"{date.label}: {project.title}")
        lines += [
            "BEGIN:VEVENT",
            f"UID:{_escape(url)}#{date.label.replace(' ', '-').lower()}",
            f"DTSTAMP:{project.created_at:{TIME_FORMAT}}",
            f"SEQUENCE:{revision}",  # a calendar moves a known event only if this has grown
            f"DTSTART:{date.at:{TIME_FORMAT}}",
            f"SUMMARY:{summary}",
            f"DESCRIPTION:{_escape(f'{date.advice} {url}')}",
            *("BEGIN:VALARM", "ACTION:DISPLAY", f"DESCRIPTION:{summary}", "TRIGGER:-P1D", "END:VALARM"),
            "END:VEVENT",
        ]
    return "".join(f"{part}\r\n" for line in (*lines, "END:VCALENDAR") for part in _fold(line)).encode()


def _escape(text: str) -> str:
    return re.sub(r"[\\;,]", r"\\\g<0>", " ".join(text.split()))


def _fold(line: str) -> Iterator[str]:
    """Split a long line between characters. Each continuation starts with a space."""
    while len(line.encode()) > LINE_BYTES:
        start = line.encode()[:LINE_BYTES].decode(errors="ignore")
        yield start
        line = f" {line[len(start) :]}"
    yield line
