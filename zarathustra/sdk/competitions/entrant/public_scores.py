"""Scores an account's entries on the public leaderboard, and saves the scores, which decide the entries that count."""

from contextlib import suppress
from dataclasses import replace

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ZERO32, ProjectId
from zarathustra.relaying.responses import Placement
from zarathustra.sdk.competitions.entrant.local_models import LocalModels
from zarathustra.sdk.competitions.entrant.preferences import PreferencesFile
from zarathustra.sdk.competitions.leaderboard_rows import post_predictions
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder


class PublicScores:
    """Posts each entry's predictions at most once."""

    def __init__(self, client: Client, folder: TicketFolder, project_id: ProjectId) -> None:
        self._client = client
        self._project_id = project_id
        self._file = PreferencesFile(client.reader, client.address, folder, project_id)
        self._models = LocalModels(client.reader, folder, project_id)
        self._posted: dict[Ticket, tuple[Placement | None, bytes]] = {}

    async def post(self, ticket: Ticket) -> tuple[Placement | None, bytes]:
        """Return an entry's placement and the keccak of its predictions, or None and zeros if it gets no score."""
        preferences = self._file.load()
        if ticket not in self._posted and not preferences.is_private(ticket):
            entry = self._models.read_model(ticket), ticket.commitment
            posted = await post_predictions(self._client, self._project_id, *entry, is_left=preferences.is_left(ticket))
            if posted[0]:
                self._file.save_score(ticket, posted[0].score)
            self._posted[ticket] = posted
        return self._posted.get(ticket, (None, ZERO32))

    async def try_post(self, ticket: Ticket) -> None:
        """Post an entry's predictions if possible. An outage of the leaderboard must not stop an entry."""
        with suppress(ZarathustraError):
            await self.post(ticket)

    async def update_place(self, placement: Placement) -> Placement:
        """Return a placement with the account's actual place. It was computed before the entry had a slot."""
        relayers, account = list_relayers(self._client.reader.network), self._client.address
        statuses, _errors = await ask_relayers(relayers, lambda one: one.fetch_status(self._project_id, account))
        return next((replace(placement, **vars(one.place)) for one in statuses if one.place), placement)
