"""Posts an owner's announcements and links its forum. Each takes one transaction that replaces the metadata."""

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.port import Receipt
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import (
    ANNOUNCEMENT_LINK,
    FORUM_LINK,
    IPFS,
    MAX_BYTES,
    WEB_SCHEMES,
    expect_address,
    set_link,
)
from zarathustra.formats.posts import encode_announcement, normalize_post
from zarathustra.formats.source_checks import validate_no_secret
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.storing import storing_files
from zarathustra.sdk.projects.listing import fetch_metadata_cid
from zarathustra.signing.account_secret import require_no_secret
from zarathustra.store.unixfs import compute_cid


async def post_announcement(client: Client, project_id: ProjectId, text: str) -> Receipt | None:
    """Post an announcement. Returns None if it is the latest one already, so a retry never posts twice."""
    require_no_secret(text, "announcement")
    validate_no_secret("announcement", text.encode())
    file = encode_announcement(normalize_post(text))
    return await _change_link(client, project_id, ANNOUNCEMENT_LINK, IPFS + compute_cid(file), file)


async def link_forum(client: Client, project_id: ProjectId, url: str) -> Receipt | None:
    """Set the project's forum, or remove it if `url` is empty. Returns None if that changes nothing."""
    try:
        link = expect_address(url, WEB_SCHEMES) if url else None
    except Invalid as error:
        why = "a forum's URL starts with https:// or http://, and has no spaces, quotes or non-ASCII characters"
        raise Invalid(Reason.BAD_ARGUMENT, why) from error
    return await _change_link(client, project_id, FORUM_LINK, link)


async def _change_link(
    client: Client, project_id: ProjectId, name: str, link: str | None, *files: bytes
) -> Receipt | None:
    reader = client.reader
    project = await reader.market.fetch_project(project_id)
    if project.owner != client.address:
        owner = format_address(project.owner)
        raise Invalid(Reason.BAD_ARGUMENT, f"only the account that published the project, {owner}, can do this")
    latest = await reader.artefacts.fetch(await fetch_metadata_cid(reader, project_id, project), max_bytes=MAX_BYTES)
    try:
        metadata = set_link(latest, name, link)
    except Invalid as error:
        error.add_note("The project's metadata is malformed or full. Replace it with `project set-metadata` first.")
        raise
    if metadata == latest:
        return None
    async with storing_files(client, [metadata, *files]):
        return await client.market.set_metadata(project_id, compute_cid(metadata))
