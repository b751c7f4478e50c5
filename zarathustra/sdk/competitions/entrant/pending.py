"""The one unfinished entry that `resume` continues in a competition by invitation.

Resuming an older one could displace a later entry or pick, so each command first finishes the one before it.
"""

from typing import Final

from zarathustra.chain.calls import fetch_head
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

LAST_MINUTES_SECONDS: Final = 15 * 60  # so near the deadline, an earlier entry must not delay the latest
UNFINISHED_ENTRY: Final = "Your previous submission was not finished, because {why}. To enter it, submit it again."


async def replace_pending(
    client: Client, folder: TicketFolder, project_id: ProjectId, notify: Notify, commitment: bytes | None
) -> None:
    """Finish any other pending entry, and then set or clear the pending commitment. A failure is only a warning."""
    file = PreferencesFile(client.reader, client.address, folder, project_id)
    previous = file.load().pending
    # A refused entry has no ticket any more, and its command has reported that.
    for ticket in list_tickets(client, folder, project_id) if previous != commitment else ():
        if ticket.commitment == previous and (why := await _try_to_finish(client, folder, ticket, notify)):
            notify(build_warning(UNFINISHED_ENTRY.format(why=why)))
    file.update(pending=commitment)


async def _try_to_finish(client: Client, folder: TicketFolder, ticket: Ticket, notify: Notify) -> str:
    """Register an interrupted entry. Return why that was not possible, or an empty string."""

    def forward(notice: Notice) -> None:  # "this entry does not count" would be read as being about the new one
        if "counts" not in notice.facts:
            notify(notice)

    competition = await client.reader.holdout.fetch_competition(ticket.project_id)
    if competition.deadline - (await fetch_head(client.reader.rpc)).timestamp_s < LAST_MINUTES_SECONDS:
        return "the deadline is near"
    notify(Notice("resumes", f"your unfinished entry, {ticket.parameters_cid}"))
    try:
        await Registrar(client, folder, ticket.project_id, forward).register(ticket)
    except ZarathustraError as error:
        return error.message
    return ""
