"""The one unfinished entry that `resume` continues in a competition by invitation.

Resuming an older one could displace a later entry or pick, so the entrant gets a warning instead.
"""

from dataclasses import replace
from typing import Final

from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.retrying import Notify, build_warning
from zarathustra.sdk.submissions.tickets import TicketFolder

UNFINISHED_ENTRY: Final = (
    "Your previous submission has not finished. Unless that command is still running, submit its file again, because "
    "resuming will no longer continue it."
)


def set_pending(
    client: Client, folder: TicketFolder, project_id: ProjectId, notify: Notify, commitment: bytes | None
) -> None:
    """Set or clear the pending commitment, and warn if that abandons another entry."""
    file = PreferencesFile(client.reader, client.address, folder, project_id)
    previous = file.modify(lambda saved: replace(saved, pending=commitment)).pending
    if previous in (None, commitment):
        return
    # A refused entry has no ticket any more, and its command has reported that.
    if any(ticket.commitment == previous for ticket in list_tickets(client, folder, project_id)):
        notify(build_warning(UNFINISHED_ENTRY))
