"""Finds out whether an entry that is being restored on another machine was submitted with hidden scores."""

from typing import Final

from zarathustra.sdk.competitions.entrant.class_rules import is_graded_by_host
from zarathustra.sdk.competitions.entrant.relayer_views import fetch_views
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers
from zarathustra.sdk.submissions.tickets import Ticket

STAYS_PRIVATE: Final = (
    "This entry's scores stay hidden, because no relayer shows that they were public. To publish them, submit it again."
)


async def may_be_private(reader: Reader, ticket: Ticket) -> bool:
    """Return whether a registered entry may be private. A published score cannot be hidden again, so doubt says yes."""
    project_id, account = ticket.project_id, ticket.contributor
    if await is_graded_by_host(reader, project_id):  # such a class has no private entries
        return False
    views, _errors = await fetch_views(reader, project_id, account)
    entries = [entry for view in views if (entry := view.find_entry(ticket))]
    if stated := [entry.is_private for entry in entries if entry.is_private is not None]:
        return any(stated)
    relayers = list_relayers(reader.network)
    histories, _failures = await ask_relayers(relayers, lambda relayer: relayer.fetch_history(project_id, account))
    rows = [row for history in histories for row in history.rows if row.commitment == ticket.commitment]
    return all(row.public_score is None and row.test_score is None for row in rows)
