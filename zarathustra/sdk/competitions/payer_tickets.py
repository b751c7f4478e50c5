"""A separate commitment to the same model for each relayer, on markets of 0.4.0.

Those markets accept one claim per commitment, so a relayer's false claim would void the entry. Each relayer therefore
gets a commitment of its own, and the author keeps the original. The salts are derived, so there is nothing to save.
"""

from dataclasses import replace

from zarathustra.core.keccak import keccak
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.tickets import Ticket


def derive_ticket(ticket: Ticket, relayer_url: str) -> Ticket:
    """Return a ticket's copy for one relayer. Its salt discloses neither the original's nor another relayer's."""
    return replace(ticket, salt=keccak(b"relayer salt" + ticket.salt + relayer_url.encode()))


def list_openings(reader: Reader, ticket: Ticket) -> dict[bytes, Ticket]:
    """Return a ticket and its possible copies by their commitments."""
    copies = [derive_ticket(ticket, url) for url in reader.network.relayers if needs_copies(reader, ticket)]
    return {one.commitment: one for one in (ticket, *copies)}


def needs_copies(reader: Reader, ticket: Ticket) -> bool:
    return not reader.deployment.get_release(ticket.project_id).has_payer_claims


async def fetch_ticket_for(reader: Reader, ticket: Ticket, relayer_url: str) -> Ticket:
    """Return the ticket that a relayer gets: its own copy if that is registered, or else the original."""
    if not needs_copies(reader, ticket):
        return ticket
    copy = derive_ticket(ticket, relayer_url)
    entry = await reader.holdout.fetch_entry(copy.project_id, copy.contributor, copy.commitment)
    return copy if entry.registered_at else ticket
