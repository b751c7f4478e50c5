"""Sends an entry's note to relayers. Even an empty note is sent, because it marks the submission as finished."""

from zarathustra.core.reasons import Reason
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import MAX_COMMITMENTS
from zarathustra.sdk.competitions.entrant.commitments import get_commitments
from zarathustra.sdk.competitions.entrant.relayer_views import WANTED_RELAYERS
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, list_relayers_of, sign_in
from zarathustra.sdk.submissions.retrying import Notify, build_warning
from zarathustra.sdk.submissions.tickets import Ticket


async def send_note(client: Client, ticket: Ticket, file_hash: bytes, text: str, notify: Notify) -> None:
    """Send a note to the leaderboard's relayer and one more, and warn if it has a text that neither takes."""
    commitments = [*get_commitments(client.reader, ticket.project_id).list_openings(ticket)][:MAX_COMMITMENTS]

    async def send(relayer: RelayerClient) -> None:
        await (await sign_in(client, relayer)).put_note(ticket.project_id, commitments, file_hash, text)

    relayers = await list_relayers_of(client.reader.network, ticket.project_id)
    saved, errors = await ask_relayers(relayers[:WANTED_RELAYERS], send)
    if text and not saved:
        error = choose_error(errors.values())
        why = "the relayer does not know the entry" if error.reason is Reason.NOT_FOUND else error.message
        notify(build_warning(f"Your note is not saved: {why}."))
