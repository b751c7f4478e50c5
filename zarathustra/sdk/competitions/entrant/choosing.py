"""Lists and changes the entries that count in a competition by invitation."""

from collections.abc import Sequence

from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.sdk.competitions.entrant.joining import fill_slots
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.entrant.registrar import Registrar
from zarathustra.sdk.competitions.entrant.registration import leave_models
from zarathustra.sdk.competitions.entrant.relayer_choice import ChoiceFile
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.retrying import Notify
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder


async def choose_entries(
    client: Client, folder: TicketFolder, project_id: ProjectId, names: Sequence[str] | None, notify: Notify
) -> dict[Cid, bool]:
    """Make the named entries count, whatever is submitted later. The latest entries fill the other slots.

    Nothing changes if `names` is None. Returns whether each local entry counts on chain, the oldest first.
    """
    competition, tickets = (
        await client.reader.holdout.fetch_competition(project_id),
        list_tickets(client, folder, project_id),
    )
    if not competition.slots:
        raise Invalid(Reason.BAD_ARGUMENT, f"project {project_id} is not by invitation, so all of your entries count")
    if not tickets:
        raise Invalid(Reason.BAD_TICKET, f"this account has no open ticket for project {project_id} in {folder.path}")
    if names is not None:
        pinned = tuple(dict.fromkeys(_find_ticket(tickets, name).commitment for name in names))
        if len(pinned) > competition.slots:
            raise Invalid(Reason.BAD_ARGUMENT, f"at most {competition.slots} of your entries can count")
        if competition.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "too late to choose: registration is closed")
        local = [ticket.commitment for ticket in tickets]
        current = (await client.reader.holdout.fetch_choice(project_id, client.address)).commitments
        foreign = [one for one in current if one not in local]  # from another machine, which this one cannot bring back
        commitments = fill_slots(pinned, (*local, *foreign), competition.slots)
        await Registrar(client, folder, project_id, notify).choose(commitments)
        ChoiceFile(client.reader, client.address, folder, project_id).update(pinned=pinned, pending=None)
        await leave_models(client, folder, project_id, notify)
    counting = (await client.reader.holdout.fetch_choice(project_id, client.address)).commitments
    return {ticket.parameters_cid: ticket.commitment in counting for ticket in tickets}


def _find_ticket(tickets: Sequence[Ticket], name: str) -> Ticket:
    matches = [ticket for ticket in tickets if ticket.parameters_cid.startswith(name)]
    if len(matches) != 1:
        why = f"{len(matches)} of your entries start with {name!r}; `submission choose PROJECT` lists their CIDs"
        raise Invalid(Reason.NOT_FOUND, why)
    return matches[0]
