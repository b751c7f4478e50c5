"""The grade sheet, which joins a roster to the ranking on the host's machine."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime

from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.history import EntryStatus
from zarathustra.relaying.responses import Evidence
from zarathustra.sdk.competitions.entrant.entry_lists import EntryList, fetch_entry_list
from zarathustra.sdk.competitions.host.invitations import Invitation, invite
from zarathustra.sdk.competitions.host.rosters import People
from zarathustra.sdk.competitions.leaderboards import Leaderboards, fetch_leaderboards
from zarathustra.sdk.competitions.score_values import to_value
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.submissions.retrying import Notify, build_warning, log_notice
from zarathustra.signing.join_codes import parse_join_code


@dataclass(frozen=True)
class Grade:
    """One row of a grade sheet. Scores are in the metric's own unit, and `pandas.DataFrame(grades)` converts a list.

    Attributes:
        name: The name in the roster. It is empty for an entrant who is not in it.
        id: The ID in the roster, if any.
        email: The e-mail address in the roster, if any.
        status: "ranked", "no entry", "not scored" if no entry has a checked score on the test set so far, or
            "not counted" if a relayer has the person's entries but has not registered any.
        place: The place in the final ranking. Equal scores share one.
        final_score: The best score on the test set of the entries that count.
        public_score: The rounded score on the public leaderboard.
        entries: The number of submitted entries, whether they count or not.
        first_entry: When the first one was submitted.
        last_entry: When the last one was submitted.
        account: The address that has used the person's join code.
    """

    name: str
    id: str = ""
    email: str = ""
    status: str = "no entry"
    place: int | None = None
    final_score: float | None = None
    public_score: float | None = None
    entries: int = 0
    first_entry: datetime | None = None
    last_entry: datetime | None = None
    account: str | None = None


async def fetch_grades(
    client: Client, project_id: ProjectId, people: People, *, notify: Notify = log_notice
) -> list[Grade]:
    """Return a row for each person in the roster's order, and then for any other entrant. Raises like `invite`."""
    reader, invitations = client.reader, await invite(client, project_id, people, notify=notify)
    measure = (await fetch_spec(reader, project_id)).measure  # an outage must not give scores in another unit
    boards = replace(await fetch_leaderboards(reader, project_id), measure=measure)
    listed = {format_address(row.account) for board in (boards.final, boards.public) if board for row in board.rows}
    unknown = listed - {one.account for one in invitations}
    grades = [_start_grade(one, unknown) for one in invitations]
    others = sorted(unknown - {one.account for one in grades})
    grades += [Grade("", status="not scored", account=one) for one in others]
    warnings: list[str] = []
    for index, grade in enumerate(grades):
        if grade.account:
            entries = await fetch_entry_list(reader, project_id, account := parse_address(grade.account))
            grades[index] = _add_scores(_add_entries(grade, entries), boards, account)
            warnings += [*entries.warnings, *_warn_of_partial_score(grades[index], entries)]
    if others:
        warnings.append(f"Entrants who are not in this roster: {len(others)}. Is it the one that you invited with?")
    if boards.final is None:
        warnings.append("There are no places or final scores until the test set is released and checked.")
    elif unscored := sum(one.status == "not scored" for one in grades):
        warnings.append(f"Entrants without a final score: {unscored}. Scoring takes a while, so run this again later.")
    for text in dict.fromkeys(warnings):
        notify(build_warning(text))
    return grades


def _start_grade(invitation: Invitation, unknown: Collection[str]) -> Grade:
    """Find a person's account. If the code never reached the chain, the link's own may be an `unknown` entrant."""
    grade = Grade(invitation.name, invitation.id, invitation.email)
    if invitation.account:
        return replace(grade, status="not scored", account=invitation.account)
    own = format_address(parse_join_code(invitation.code).address)
    return replace(grade, status="not counted", account=own) if own in unknown else grade


def _warn_of_partial_score(grade: Grade, entries: EntryList) -> list[str]:
    if grade.place and any(one.status is EntryStatus.REGISTERED and one.test_score is None for one in entries):
        return [f"An entry of {grade.name or grade.account} has no score so far, so places can still change."]
    return []


def _add_entries(grade: Grade, entries: EntryList) -> Grade:
    times = [one.time for one in entries]
    return replace(grade, entries=len(times), first_entry=min(times, default=None), last_entry=max(times, default=None))


def _add_scores(grade: Grade, boards: Leaderboards, account: Address) -> Grade:
    public = next((row.score for row in (boards.public.rows if boards.public else ()) if row.account == account), None)
    grade = replace(grade, public_score=to_value(boards.measure, public))
    for row in boards.final.rows if boards.final else ():
        if row.account == account and row.evidence in (Evidence.VERIFIED, Evidence.CHECKED):
            return replace(grade, status="ranked", place=row.place, final_score=to_value(boards.measure, row.score))
    return grade
