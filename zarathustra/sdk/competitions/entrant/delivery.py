"""Attaches an entrant's source code to its place in a competition's final ranking."""

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import validate_code_url
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.relayers import list_relayers_of, sign_in, try_relayers


async def deliver_code(client: Client, project_id: ProjectId, url: str) -> str:
    """Give a relayer a signed link to the account's code, which replaces any earlier one. Return the relayer's URL.

    Raises Invalid(WRONG_PHASE) before the release, when other entrants could still use the code.
    """
    validate_code_url(url)
    if not (await client.reader.holdout.fetch_competition(project_id)).is_released:
        raise Invalid(Reason.WRONG_PHASE, "code can be delivered once the competition's test set is released")

    async def deliver(relayer: RelayerClient) -> str:
        await (await sign_in(client, relayer)).set_code_url(project_id, url)
        return relayer.url

    return await try_relayers(await list_relayers_of(client.reader.network, project_id), deliver)
