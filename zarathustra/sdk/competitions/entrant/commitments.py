"""The commitments under which an entry is registered. It has one, except on markets before 0.5.0."""

from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace

from zarathustra.core.keccak import keccak
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.retrying import Notify
from zarathustra.sdk.submissions.tickets import Ticket

Register = Callable[[Ticket, list[RelayerClient]], Awaitable[object]]


class Commitments:
    """One commitment for each entry. Every payer can claim with it, so a false claim does not harm its author."""

    def list_openings(self, ticket: Ticket) -> dict[bytes, Ticket]:
        """Return the tickets with which an entry may have been claimed, by their commitments."""
        return {ticket.commitment: ticket}

    def list_claimable(self, tickets: list[Ticket], misstated: Collection[bytes]) -> list[Ticket]:
        """Return the tickets that their author can claim with, after false claims on the `misstated` commitments."""
        return tickets

    async def fetch_ticket_for(self, ticket: Ticket, relayer_url: str) -> Ticket:
        """Return the ticket that a relayer gets."""
        return ticket

    async def could_void(self, ticket: Ticket, relayer_url: str) -> bool:
        """Return whether a relayer's false claim would void an entry."""
        return False

    async def register_copies(self, ticket: Ticket, register: Register, notify: Notify) -> None:
        """Register any further commitments that relayers need."""


def get_commitments(reader: Reader, project_id: ProjectId) -> Commitments:
    """Return the scheme of commitments that a project's market needs."""
    if reader.deployment.get_release(project_id).has_payer_claims:
        return Commitments()
    from zarathustra.legacy.competitions.commitments import RelayerCopies  # it imports this module

    return RelayerCopies(reader)


def derive_ticket(ticket: Ticket, relayer_url: str) -> Ticket:
    """Return a ticket's copy for one relayer. Its salt discloses neither the original's nor another relayer's."""
    return replace(ticket, salt=keccak(b"relayer salt" + ticket.salt + relayer_url.encode()))
