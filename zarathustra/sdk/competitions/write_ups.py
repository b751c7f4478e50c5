"""Attaches and reads the write-up of a competition's winner."""

from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.posts import encode_write_up, normalize_post
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.write_ups import WRITE_UP_PATH, SignedWriteUp, put_write_up, require_winner
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, list_relayers, sign_in
from zarathustra.signing.account_secret import require_no_secret


async def attach_write_up(client: Client, project_id: ProjectId, text: str) -> list[str]:
    """Give the winner's write-up to every relayer, and return the URLs of those that keep it. "" removes it."""
    require_no_secret(text, "write-up")
    text = encode_write_up(normalize_post(text)).decode()
    require_winner(client.address, await _fetch_winner(client.reader, project_id))

    async def put(relayer: RelayerClient) -> str:
        await put_write_up(await sign_in(client, relayer), project_id, text)
        return relayer.url

    urls, errors = await ask_relayers(list_relayers(client.reader.network), put)
    if not urls:
        raise choose_error(errors.values())
    return urls


async def fetch_write_up(reader: Reader, project_id: ProjectId) -> str:
    """Return the winner's latest signed write-up, or "". Raises Retry if a relayer that is down may have it."""
    if (winner := await _fetch_winner(reader, project_id)) is None:
        return ""

    async def fetch(relayer: RelayerClient) -> SignedWriteUp:
        found = await relayer.call(SignedWriteUp, "GET", WRITE_UP_PATH.format(project_id))
        found.validate(await relayer.fetch_digests(), project_id, winner)
        return found

    write_ups, errors = await ask_relayers(list_relayers(reader.network), fetch)
    if write_ups:
        return max(write_ups, key=lambda one: one.time).text
    if isinstance(error := choose_error(errors.values()), Invalid):
        return ""
    raise error


async def _fetch_winner(reader: Reader, project_id: ProjectId) -> Address | None:
    await reader.market.fetch_stored_project(project_id)  # an unknown number is an error
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.WON:
        return None
    return (await reader.holdout.fetch_claim(project_id, competition.best)).author
