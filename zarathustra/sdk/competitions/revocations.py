"""Reads the join codes that the host of a class has revoked, from all relayers."""

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import Address, ProjectId
from zarathustra.relaying.client import RelayerClient
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers


async def fetch_revoked_codes(
    reader: Reader, project_id: ProjectId
) -> tuple[dict[str, set[Address]], dict[str, ZarathustraError]]:
    """Return the revoked codes that each relayer knows, and the others' errors, by URL. With a prize there are none."""
    project = await reader.market.fetch_stored_project(project_id)

    async def fetch(relayer: RelayerClient) -> tuple[str, set[Address]]:
        return relayer.url, await relayer.fetch_revoked_codes(project_id, project.owner)

    found, errors = await ask_relayers([] if project.max_reward else list_relayers(reader.network), fetch)
    return dict(found), errors


async def fetch_revoked_accounts(reader: Reader, project_id: ProjectId) -> set[Address]:
    """Return the revoked codes, which are also their links' accounts, and the accounts that have used them."""
    known, _errors = await fetch_revoked_codes(reader, project_id)
    codes = set[Address]().union(*known.values())
    accounts = [await reader.holdout.fetch_code_account(project_id, one) for one in codes]
    return codes | {one for one in accounts if one}
