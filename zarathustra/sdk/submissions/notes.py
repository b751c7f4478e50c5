"""Attaches a note to a submission of a continuous project.

The note of `submit` waits beside its ticket until a relayer has it, so that `submission resume` can send it too.
"""

from collections.abc import Iterable
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.posts import encode_write_up, normalize_post
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.win_notes import WON_OR_PENDING, build_refusal, put_win_note
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, sign_in
from zarathustra.sdk.projects.win_notes import list_note_relayers
from zarathustra.sdk.submissions.contributor import find_submission
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.signing.account_secret import require_no_secret

NAME_HINT: Final = (
    "`zarathustra account set-name NAME` (`account.set_name(…)` in Python) puts your name beside your wins"
)


def save_note(tickets: TicketFolder, ticket: Ticket, text: str, notify: Notify) -> None:
    """Save a note for `send_saved_note`. A failure is only a warning."""
    try:
        if note := _prepare(text, [ticket]):
            tickets.save_note(ticket, note)
    except Invalid as error:
        _report_failure(ticket, error, notify)


async def send_saved_note(
    client: Client, tickets: TicketFolder, ticket: Ticket, index: SubmissionIndex, notify: Notify = log_notice
) -> None:
    """Send a ticket's note, if it still has one. A failure is only a warning, and keeps the note for the next call."""
    try:
        if not (text := tickets.read_note(ticket)):
            return
        outcome = (await client.reader.market.fetch_stored_submission(ticket.project_id, index)).outcome
        if outcome in WON_OR_PENDING:
            await _send(client, ticket.project_id, index, text)
            state = "published" if outcome is Outcome.IMPROVED else "stored, and published if the model wins"
            notify(Notice("note", state, facts={"is_note_stored": True}))
        tickets.forget_note(ticket)
    except ZarathustraError as error:
        _report_failure(ticket, error, notify)


async def attach_note(
    client: Client, tickets: TicketFolder, project_id: ProjectId, text: str, submission: int | None = None
) -> tuple[SubmissionIndex, list[str]]:
    """Set the note of a win or a pending submission, by default the account's latest. "" removes it.

    Returns that submission, and the URLs of the relayers that keep the note.
    """
    note = _prepare(text, tickets.list_all(client.reader.deployment.chain_id, project_id))
    index = await _choose_submission(client, project_id, submission)
    urls = await _send(client, project_id, index, note)
    for _path, ticket in tickets.list_open(client.reader.deployment, client.address).tickets:
        if ticket.project_id == project_id and await find_submission(client.reader, ticket) == index:
            tickets.forget_note(ticket)  # or `submission resume` would restore the older text
    return index, urls


async def _choose_submission(client: Client, project_id: ProjectId, chosen: int | None) -> SubmissionIndex:
    own = await client.reader.market.fetch_submissions_of(project_id, client.address)
    candidates = [index for index, stored in own.items() if stored.outcome in WON_OR_PENDING]
    if chosen is not None and chosen not in candidates:
        raise build_refusal(chosen)
    if not candidates:
        raise Invalid(Reason.BAD_ARGUMENT, f"you have no win and no pending submission in project {project_id}")
    index = max(candidates) if chosen is None else SubmissionIndex(int(chosen))
    if own[index].outcome is Outcome.IMPROVED and index not in await client.reader.market.fetch_winners(project_id):
        raise Invalid(Reason.BAD_ARGUMENT, f"a dispute has overturned submission {index}, so it can have no note")
    return index


async def _send(client: Client, project_id: ProjectId, index: SubmissionIndex, text: str) -> list[str]:
    async def put(relayer: RelayerClient) -> str:
        await put_win_note(await sign_in(client, relayer), project_id, index, text)
        return relayer.url

    urls, errors = await ask_relayers(list_note_relayers(client.reader), put)
    if urls:
        return urls
    raise choose_error(errors.values())


def _prepare(text: str, tickets: Iterable[Ticket]) -> str:
    require_no_secret(text, "note")
    if any(ticket.key and ticket.key.hex() in text.lower() for ticket in tickets):
        raise Invalid(Reason.BAD_ARGUMENT, "the note contains a model's key, which only its ticket may hold: remove it")
    return encode_write_up(normalize_post(text)).decode()


def _report_failure(ticket: Ticket, error: ZarathustraError, notify: Notify) -> None:
    command = f"zarathustra submission write-up {ticket.project_id} FILE"
    advice = f"The submission is not affected, and `{command}` attaches a note later."
    notify(build_warning(f"Your note is not stored: {error.message}. {advice}"))
