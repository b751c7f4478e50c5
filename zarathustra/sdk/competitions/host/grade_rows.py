"""The rows of a grade sheet before scoring: which account is whose, and what it has submitted."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.types import Address
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import History
from zarathustra.sdk.competitions.host.invitations import Issuer
from zarathustra.sdk.competitions.host.roster_records import identify_name
from zarathustra.sdk.competitions.host.roster_rows import Person
from zarathustra.sdk.competitions.leaderboards import Leaderboards
from zarathustra.sdk.competitions.revocations import fetch_revoked_accounts
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers

RANKED: Final = "ranked"
NO_ENTRY: Final = "no entry"
NOT_SCORED: Final = "not scored"
NOT_COUNTED: Final = "not counted"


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
        late_score: The score of a file that you passed as late. It changes no place.
        note: Why the row has no score, or what else to know before you use it.
        roster: The person's cells in the roster, by their headings.
        student_note: The file name and note of each entry that counts.
    """

    name: str
    id: str = ""
    email: str = ""
    status: str = NO_ENTRY
    place: int | None = None
    final_score: float | None = None
    public_score: float | None = None
    entries: int = 0
    first_entry: datetime | None = None
    last_entry: datetime | None = None
    account: str | None = None
    late_score: float | None = None
    note: str = ""
    roster: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    student_note: str = ""


def add_note(grade: Grade, text: str) -> Grade:
    return replace(grade, note=f"{grade.note} {text}".strip())


async def start_rows(issuer: Issuer, people: Sequence[Person], boards: Leaderboards) -> list[Grade]:
    """Return a row without scores for each person, and then one without a name for each other entrant."""
    entrants = await _fetch_entrants(issuer, boards)
    rows = [await _start_row(issuer, one, entrants) for one in people]
    absent = [(one, await _start_row(issuer, one, entrants)) for one in issuer.record.list_absent(people)]
    former = {row.account: one for one, row in absent if row.account}
    unknown = sorted(set(map(format_address, entrants)) - {row.account for row in rows} - former.keys())
    former_accounts = {identify_name(one.name): account for account, one in former.items()}
    for index, row in enumerate(rows):
        if earlier := former_accounts.get(identify_name(row.name)):
            rows[index] = add_note(row, f"A student of this name used an earlier link: see the row of {earlier}.")
        elif unknown and not row.account:
            rows[index] = add_note(row, "If this student's key has changed, a row without a name may have the entry.")
    notes = {account: f"Invited as {one.name} ({one.key}), but not in this roster." for account, one in former.items()}
    notes |= dict.fromkeys(unknown, "No link of this roster belongs to this account.")
    return rows + [Grade("", status=NOT_SCORED, account=account, note=note) for account, note in notes.items()]


async def _start_row(issuer: Issuer, person: Person, entrants: Collection[Address]) -> Grade:
    row, code = Grade(person.name, person.id, person.email, roster=person.cells), await issuer.fetch_current(person)
    if account := await issuer.reader.holdout.fetch_code_account(issuer.project_id, code.address):
        return replace(row, status=NOT_SCORED, account=format_address(account))
    if code.address in entrants:  # the code has not reached the chain, but a link's key is also its account
        return replace(row, status=NOT_SCORED, account=format_address(code.address))
    if code.address != issuer.derive(person).address:
        return add_note(row, "You replaced this student's link, and the new one has no entry.")
    return row


async def _fetch_entrants(issuer: Issuer, boards: Leaderboards) -> set[Address]:
    """Return the accounts that relayers know of. A class may have neither leaderboard, but it has a history."""

    async def fetch_history(relayer: RelayerClient) -> History:
        return await relayer.call(History, "GET", f"projects/{issuer.project_id}/history")

    histories, _errors = await ask_relayers(list_relayers(issuer.reader.network), fetch_history)
    accounts = {row.account for board in (boards.final, boards.public) if board for row in board.rows}
    accounts |= {row.account for history in histories for row in history.rows}
    return accounts - await fetch_revoked_accounts(issuer.reader, issuer.project_id)
