"""A separate commitment to the same model for each relayer, on markets of 0.4.0.

Those markets accept one claim per commitment, so a relayer's false claim would void the entry. Each relayer therefore
gets a commitment of its own, and the author keeps the original. The salts are derived, so there is nothing to save.
"""

from collections.abc import Collection
from contextlib import suppress

from zarathustra.core.errors import ZarathustraError
from zarathustra.sdk.competitions.entrant.commitments import Commitments, Register, derive_ticket
from zarathustra.sdk.competitions.entrant.relayer_views import WANTED_RELAYERS, fetch_views
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.retrying import Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket


class RelayerCopies(Commitments):
    """The author's commitment to an entry, and a copy for each of two relayers."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader

    def list_openings(self, ticket: Ticket) -> dict[bytes, Ticket]:
        copies = [derive_ticket(ticket, url) for url in self._reader.network.relayers]
        return {one.commitment: one for one in (ticket, *copies)}

    def list_claimable(self, tickets: list[Ticket], misstated: Collection[bytes]) -> list[Ticket]:
        return [one for one in tickets if one.commitment not in misstated]

    async def fetch_ticket_for(self, ticket: Ticket, relayer_url: str) -> Ticket:
        """Return the relayer's own copy if that is registered, or else the original."""
        copy = derive_ticket(ticket, relayer_url)
        entry = await self._reader.holdout.fetch_entry(copy.project_id, copy.contributor, copy.commitment)
        return copy if entry.registered_at else ticket

    async def could_void(self, ticket: Ticket, relayer_url: str) -> bool:
        return await self.fetch_ticket_for(ticket, relayer_url) == ticket

    async def register_copies(self, ticket: Ticket, register: Register, notify: Notify) -> None:
        views, _errors = await fetch_views(self._reader, ticket.project_id, ticket.contributor)
        relayers = [view.client for view in views]
        for view in views[:WANTED_RELAYERS]:
            own_first = sorted(relayers, key=lambda one: one.url != view.url)
            with suppress(ZarathustraError):
                await register(derive_ticket(ticket, view.url), own_first)
                continue
            text = f"The relayer {view.url} gets no commitment of its own, so its false claim could void your entry."
            notify(build_warning(text))
